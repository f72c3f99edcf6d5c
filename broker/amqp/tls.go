package amqp

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

// uri is a parsed broker URL.
type uri struct {
	amqp091.URI
	plain string // the URL with the scheme amqp, so that amqp091-go does no TLS; see secure
}

var errURL = errors.New("amqp: the broker URL is not valid: it must look like amqp://user:password@host:5672/vhost, special characters percent-encoded")

// parse parses a broker URL. Unlike amqp091-go's error, its error does not quote the URL, which may
// contain a password.
func parse(text string) (uri, error) {
	u, err := amqp091.ParseURI(text)
	if err != nil || !wellFormed(text) || u.Port < 1 || u.Port > math.MaxUint16 {
		return uri{}, errURL
	}
	_, rest, _ := strings.Cut(text, ":")
	return uri{URI: u, plain: "amqp:" + rest}, nil
}

// ValidURL reports whether text is a valid broker URL. Use it to detect a malformed URL before
// calling Dial.
//
// It is for internal use, and may change in any release.
func ValidURL(text string) bool { _, err := parse(text); return err == nil }

// wellFormed rejects URLs that probably contain a password that is not percent-encoded. Part of that
// password would be parsed as the host and shown in error messages.
func wellFormed(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Fragment != "" {
		return false
	}
	path := u.EscapedPath()
	if path == "//" { // the virtual host "/", as Celery's users write it
		path = "/"
	}
	return !strings.Contains(path, "@") && strings.Count(path, "/") <= 1 && !strings.Contains(u.RawQuery, "@")
}

func (u *uri) address() string { return net.JoinHostPort(u.Host, strconv.Itoa(u.Port)) }

// secure performs the TLS handshake if the scheme is amqps, and wraps the result in a headerFilter.
// TLS is done here and not by amqp091-go because the filter needs the decrypted data.
func (d Dialer) secure(ctx context.Context, socket net.Conn, u uri) (net.Conn, error) {
	if u.Scheme != "amqps" {
		return socket, nil
	}
	config := d.TLS.Clone()
	if config == nil {
		var err error
		if config, err = u.tlsConfig(); err != nil {
			return nil, tlsError{err}
		}
	}
	if d.RootCAs != nil {
		var err error
		if config.RootCAs, err = d.RootCAs(); err != nil {
			return nil, tlsError{fmt.Errorf("read the certificate authorities: %w", err)}
		}
	}
	if config.ServerName == "" {
		config.ServerName = u.Host
	}
	client := tls.Client(socket, config)
	if err := client.HandshakeContext(ctx); err != nil {
		if strings.Contains(err.Error(), "protocol version") {
			err = fmt.Errorf("%w: the broker may not support TLS 1.3; try allowing TLS 1.2 (broker.tls.min_version, tls.Config.MinVersion)", err)
		}
		return nil, handshakeError(err)
	}
	return client, nil
}

// tlsConfig builds a TLS configuration from the URL's query parameters cacertfile, certfile, keyfile
// and server_name_indication, as other RabbitMQ clients do.
func (u *uri) tlsConfig() (*tls.Config, error) {
	config := &tls.Config{ServerName: u.ServerName, MinVersion: tls.VersionTLS13}
	if u.CACertFile != "" {
		pem, err := os.ReadFile(u.CACertFile)
		if err != nil {
			return nil, fmt.Errorf("read the CA certificates: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(bytes.TrimPrefix(pem, []byte("\ufeff"))) {
			return nil, fmt.Errorf("read the CA certificates: no certificate in %s", u.CACertFile)
		}
	}
	if u.CertFile != "" && u.KeyFile != "" {
		pair, err := tls.LoadX509KeyPair(u.CertFile, u.KeyFile)
		if err != nil {
			return nil, fmt.Errorf("client certificate: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}
