package config

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/spool"
)

// Auth holds broker credentials that are kept out of the URL.
type Auth struct {
	Mechanism    string // plain or external
	User         string // empty: the user in the URL
	Password     Secret
	PasswordFile string `mapstructure:"password_file"`
}

// Spool configures the directory that stores outgoing messages while the broker does not accept them.
// An empty Dir disables it.
type Spool struct {
	Dir      string
	MaxBytes int `mapstructure:"max_bytes"`
}

const external = "external"

// logsInWithCertificate reports whether broker.auth or the URL's query selects SASL EXTERNAL. The query
// counts here only if there is no password.
func (b *Broker) logsInWithCertificate() bool {
	_, inURL := b.urlLogin().Password()
	hasPassword := inURL || b.Auth.Password != "" || b.Auth.PasswordFile != ""
	inQuery := b.secure() && strings.EqualFold(b.queryValue("auth_mechanism"), external)
	return b.Auth.Mechanism == external || inQuery && !hasPassword
}

// certificateUser returns the user in the client certificate, or "" if the configuration does not name it.
// With broker.auth.mechanism, the URL's user may be a placeholder, which the broker would refuse in messages.
func (b *Broker) certificateUser() string {
	if b.Auth.Mechanism == external || !b.logsInWithCertificate() {
		return b.Auth.User
	}
	return cmp.Or(b.Auth.User, b.urlLogin().Username())
}

// urlLogin returns the user and password in the broker's first URL, or nil.
func (b *Broker) urlLogin() *url.Userinfo {
	u, err := url.Parse(b.first())
	if err != nil {
		return nil
	}
	return u.User
}

// link validates the broker authentication settings and broker.require_tls.
func (c *checker) link() {
	a := &c.file.Broker.Auth
	r := c.read
	const at = "broker.auth"
	if !r.usable("broker.url", "broker.urls") {
		return
	}
	secure := c.file.Broker.secure()
	if c.file.Broker.RequireTLS && !secure && !c.file.Broker.IsEmbedded() {
		r.addError(r.later("broker.url", "broker.urls"), "it does not begin with amqps://, and broker.require_tls is true")
	}
	switch {
	case r.badBelow(at):
	case r.given(at) && c.file.Broker.IsEmbedded():
		r.addError(at, "this applies to broker.url, which is not set: the users of the embedded broker are in broker.embedded.users")
	case a.Password != "" && a.PasswordFile != "":
		r.addError(r.later(at+".password", at+".password_file"), "both password and password_file are set: remove one")
	case a.Mechanism == external && !secure:
		r.addError(at+".mechanism", "external needs a client certificate, and broker.url does not begin with amqps://")
	case a.Mechanism == external && c.file.Broker.TLS.CertFile == "" && !strings.Contains(c.file.Broker.first(), "certfile="):
		r.addError(at+".mechanism", "external needs a client certificate: set broker.tls.cert_file and key_file")
	case a.Mechanism == external && (a.Password != "" || a.PasswordFile != ""):
		r.addError(at+".mechanism", "with external the broker takes the user from the client certificate: remove the password")
	case a.PasswordFile != "":
		if _, err := r.secretFile(at+".password_file", a.PasswordFile); err != nil {
			r.addError(at+".password_file", "%v", err)
		}
	}
}

// spool warns if max_bytes is set although the spool is disabled.
func (l *linter) spool() {
	const at = "broker.spool.max_bytes"
	if l.read.set(at) && l.file.Broker.Spool.Dir == "" {
		l.read.warn(at, "there is no spool without broker.spool.dir: name a directory, or remove max_bytes")
	}
}

// link warns if the password and messages would be sent to a remote broker without TLS.
func (l *linter) link() {
	api, err := url.Parse(l.file.Broker.Management.Reveal())
	if l.file.Broker.RequireTLS && err == nil && api.Scheme == "http" && isRemote(net.JoinHostPort(api.Hostname(), "0")) {
		l.read.warn("broker.management", "http:// to another machine: the password crosses the network in the clear despite broker.require_tls; use https://")
	}
	open := func(text Secret) bool {
		u, err := url.Parse(text.Reveal())
		return err == nil && u.Scheme == "amqp" && isRemote(net.JoinHostPort(u.Hostname(), "0"))
	}
	at := "broker.url"
	switch {
	case open(l.file.Broker.URL):
	case slices.ContainsFunc(l.file.Broker.URLs, open):
		at = "broker.urls"
	default:
		return
	}
	l.read.warn(at, "amqp:// to another machine: the password and all messages cross the network in the clear; "+
		"use amqps://, and broker.require_tls: true to insist on it")
}

// login returns a function that supplies the user and password for each connection, reading them
// again if they come from a file. It returns nil if the URL alone provides them.
func (f *File) login() func(context.Context) (user, password string, err error) {
	a := f.Broker.Auth
	urlFile := f.read.files["broker.url"]
	file := cmp.Or(a.PasswordFile, f.read.files["broker.auth.password"])
	if f.Broker.IsEmbedded() || f.Broker.logsInWithCertificate() || a.User == "" && a.Password == "" && file == "" && urlFile == "" {
		return nil
	}
	address := f.Broker.first()
	return func(context.Context) (string, string, error) {
		user, password, err := userOf(address, urlFile)
		switch {
		case err != nil:
		case file != "":
			password, err = readSecret(file)
		default:
			password = cmp.Or(a.Password.Reveal(), password)
		}
		return cmp.Or(a.User, user), password, err
	}
}

// userOf returns the user and password of a URL. If file is set, the URL is read from that file.
func userOf(address, file string) (user, password string, err error) {
	if file != "" {
		if address, err = readSecret(file); err != nil {
			return "", "", err
		}
	}
	u, err := url.Parse(address)
	if err != nil {
		return "", "", errors.New("broker.url is not a URL any more") // net/url's error would quote the URL, with its password
	}
	if u.User == nil {
		return "guest", "guest", nil // the default of RabbitMQ's clients
	}
	password, _ = u.User.Password()
	return u.User.Username(), password, nil
}

// OpenSpool opens the configured spool, for actors.Options.Spool, and returns a function that closes
// it. If no spool is configured, it returns nil and a no-op function. A nil log is silent.
func (f *File) OpenSpool(log *slog.Logger) (broker.Spool, func() error, error) {
	o := f.Broker.Spool
	if o.Dir == "" {
		return nil, func() error { return nil }, nil
	}
	s, err := spool.Open(spool.Options{Dir: o.Dir, MaxBytes: int64(o.MaxBytes), Logger: log})
	if err != nil {
		return nil, nil, Errors{f.read.at("broker.spool.dir", "%v", err)}
	}
	return s, s.Close, nil
}
