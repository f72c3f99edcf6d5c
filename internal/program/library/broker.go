package library

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/brokerfault"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/supervisor"
)

// dialTimeout limits each attempt to connect or to get credentials for a command.
const dialTimeout = 2 * time.Second

// dialerOf returns the dialer for the connections of the health check and the web UI. own may be nil.
func dialerOf(d broker.Dialer, own *embedded.Broker) amqp.Dialer {
	switch d := d.(type) {
	case amqp.Dialer:
		return d
	case *amqp.Dialer:
		return *d
	}
	if own != nil {
		return amqp.Local(own.Dial)
	}
	return amqp.Dialer{URL: control.UnknownBroker, NetDial: func(context.Context, string, string) (net.Conn, error) {
		return nil, fmt.Errorf("the program's dialer is a %T, and only an amqp.Dialer can inspect queues", d)
	}}
}

func urlsOf(d *amqp.Dialer) []string {
	if len(d.URLs) > 0 {
		return d.URLs
	}
	return []string{d.URL}
}

// needsTunnel reports whether the URL alone is not enough to connect. The commands then connect through
// the control socket.
func needsTunnel(d *amqp.Dialer) bool {
	return d.NetDial != nil || d.Login != nil || d.External || hasOwnTLS(d)
}

func hasOwnTLS(d *amqp.Dialer) bool {
	configured := d.TLS != nil || d.RootCAs != nil
	return configured && strings.HasPrefix(urlsOf(d)[0], "amqps:")
}

// parseURL is url.Parse with an error that cannot contain the password.
func parseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil {
		return nil, errors.New("the broker's URL is not valid")
	}
	return u, nil
}

// tunnelURL returns the URL with which a command logs in on a connection from dialTunnel.
func tunnelURL(d *amqp.Dialer) (string, error) {
	u, err := parseURL(urlsOf(d)[0])
	if err != nil {
		return "", err
	}
	if hasOwnTLS(d) {
		u.Scheme = "amqp"
	}
	if d.External {
		u.User = url.User(d.ExternalUser)
		u.RawQuery += "&auth_mechanism=external"
	} else if d.Login != nil {
		ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
		defer cancel()
		user, password, err := d.Login(ctx)
		if err != nil {
			return "", fmt.Errorf("get the broker's user and password: %w", err)
		}
		u.User = url.UserPassword(user, password)
	}
	return u.String(), nil
}

// dialTunnel connects to the first of the program's brokers that is reachable.
func (s *Server) dialTunnel(ctx context.Context) (conn net.Conn, err error) {
	for _, text := range urlsOf(&s.dialer) {
		if conn, err = dial(ctx, &s.dialer, text); err == nil {
			break
		}
	}
	return conn, err
}

func dial(ctx context.Context, d *amqp.Dialer, text string) (net.Conn, error) {
	u, err := parseURL(text)
	if err != nil {
		return nil, err
	}
	secure := cmp.Or(d.TLS.Clone(), &tls.Config{MinVersion: tls.VersionTLS13})
	secure.ServerName = cmp.Or(secure.ServerName, u.Hostname())
	if d.RootCAs != nil {
		if secure.RootCAs, err = d.RootCAs(); err != nil {
			return nil, fmt.Errorf("read the certificate authorities: %w", err)
		}
	}
	connect := d.NetDial
	if connect == nil {
		connect = new(net.Dialer).DialContext
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	port := cmp.Or(u.Port(), map[string]string{"amqp": "5672", "amqps": "5671"}[u.Scheme])
	conn, err := connect(ctx, "tcp", net.JoinHostPort(u.Hostname(), port))
	if err == nil && u.Scheme == "amqps" && hasOwnTLS(d) {
		conn = tls.Client(conn, secure)
	}
	return conn, err
}

// warnings returns the warnings that the supervision tree of a Go program has no node for.
func (s *Server) warnings() []supervisor.Warning {
	all := s.overridden()
	if b := s.options.Broker; b != nil {
		all = append(all, brokerfault.Warnings(b)...)
	}
	return all
}
