package connect

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/control"
	"github.com/magne-actors/magne-actors/internal/exit"
)

// BadURL is the error of --url when that is no URL. That is not quoted, because of the password in it.
func BadURL() error {
	return exit.UsageError(errors.New("--url is not the URL of a broker"),
		"write amqp://user:password@host:5672/vhost (amqps:// for TLS) and percent-encode special characters")
}

// Unreachable gives the failure to reach the broker of f its exit status and a
// hint; f is nil for the one that --url names.
func Unreachable(f *config.File, err error) error {
	if f == nil || !f.Broker.IsEmbedded() {
		switch {
		case errors.Is(err, broker.ErrVhost):
			return exit.Failed(exit.CodeUnreachable, err, "the broker is there: check the virtual host at the end of its URL, and whether the user may use it")
		case errors.Is(err, broker.ErrDenied):
			return exit.Failed(exit.CodeUnreachable, err, "the broker is there: check user and password (%s)", credentialsOf(f))
		}
		if _, plain := errors.AsType[tls.RecordHeaderError](err); plain {
			return exit.Failed(exit.CodeUnreachable, err, "that port speaks no TLS: amqps:// is for the port with TLS, which is 5671 on most brokers")
		}
		return exit.Failed(exit.CodeUnreachable, err, "is the broker running, and its address right?")
	}
	at := f.Broker.Embedded.Listen
	switch {
	case errors.Is(err, amqp.ErrProduct):
		return exit.Failed(exit.CodeUnreachable, err, "the configuration has no broker.url and so means the embedded broker, which is not the one at %s:\n"+
			"  start `magne-actors run`, or write the address of the other one into broker.url", at)
	case errors.Is(err, broker.ErrDenied), errors.Is(err, control.ErrNotOffered): // by an instance of an earlier version
		return exit.Failed(exit.CodeUnreachable, err, "the embedded broker has users of its own: say who you are with\n"+
			"  MAGNE_BROKER_URL=amqp://user:password@%s/ before the command", at)
	}
	return exit.Failed(exit.CodeUnreachable, err, "there is no broker.url, so it is the embedded broker of `magne-actors run` that is meant: is that running with\n"+
		"  this configuration? (`magne-actors broker` runs the broker alone)")
}

// credentialsOf is where a user and a password come from.
func credentialsOf(f *config.File) string {
	if f == nil {
		return "--url"
	}
	return "broker.url and broker.auth"
}

// Late is the end of the time that a flag of the command gives.
func Late(timeout fmt.Stringer, flag string) error {
	return exit.Failed(exit.CodeTemporary, fmt.Errorf("the broker has not answered in %v", timeout), "--%s waits longer", flag)
}

// Within runs f with the time that a command may take. A broker that was not even
// reached in that time is unreachable, and not late.
func Within(ctx context.Context, timeout fmt.Stringer, f func(context.Context) error) error {
	err := f(ctx)
	if err != nil && exit.Status(err) != exit.CodeUnreachable && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return Late(timeout, "timeout")
	}
	return err
}

// PlausibleURL reports whether s can be meant as the URL of a broker.
func PlausibleURL(s string) bool {
	u, err := url.Parse(s)
	return err == nil && u.Hostname() != "" && amqp.ValidURL(s)
}

// WithoutLogin is a URL without user and password.
func WithoutLogin(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return "the broker"
	}
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String()
}
