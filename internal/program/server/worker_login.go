package server

import (
	"context"
	"crypto/rand"
	"net"
	"slices"
	"strings"

	"golang.org/x/crypto/bcrypt"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/config"
)

// This file tells worker processes how to reach the embedded broker, so that tasks can send jobs.

const (
	urlVariable    = "MAGNE_BROKER_URL"
	listenVariable = "MAGNE_BROKER_EMBEDDED_LISTEN"
	usualListen    = "127.0.0.1:5672"
	workerUser     = "_worker"
)

// workerLogin is for a broker with users or TLS. The instance knows neither a user's password nor a name in
// the certificate, so its workers get a random password and a loopback port of their own.
type workerLogin struct {
	listener net.Listener
	password string // "" if they connect as guest
}

// newWorkerLogin adds the workers' user to o. It returns nil if they need no login.
func newWorkerLogin(ctx context.Context, f *config.File, o *embedded.Options) (*workerLogin, error) {
	e := &f.Broker.Embedded
	isOpen := !e.NeedsLogin() && e.TLS == config.Certificate{}
	if isOpen || !slices.ContainsFunc(f.Pools, maySend) {
		return nil, nil
	}
	login := new(workerLogin)
	if e.NeedsLogin() {
		login.password = rand.Text()
		hash, err := bcrypt.GenerateFromPassword([]byte(login.password), bcrypt.MinCost)
		if err != nil {
			return nil, err
		}
		o.Users[workerUser] = embedded.Hash(hash)
	}
	var err error
	login.listener, err = new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	return login, err
}

func (l *workerLogin) url() string {
	if l.password == "" {
		return "amqp://guest:guest@" + l.listener.Addr().String() + "/"
	}
	return "amqp://" + workerUser + ":" + l.password + "@" + l.listener.Addr().String() + "/"
}

// maySend is false for workers that are isolated on purpose, by another user or an empty env_inherit. The
// others could use the control socket anyway. Celery and Dramatiq have their own setting for the broker.
func maySend(p config.Pool) bool {
	if p.Process == nil || p.App != "" {
		return false
	}
	inherits := p.Process.EnvInherit
	isolated := p.Process.User != "" || len(inherits) == 0
	return !isolated || slices.Contains(inherits, urlVariable)
}

// tellBroker adds the broker's address to the environment of the pools of f, unless they have one.
func (in *instance) tellBroker(f *config.File, pools []actors.Pool) {
	if !in.config.Broker.IsEmbedded() {
		return
	}
	for i, p := range pools {
		switch listen := in.config.Broker.Embedded.Listen; {
		case !maySend(f.Pools[i]):
		case in.own != nil && in.own.login != nil:
			p.Process.Spec.Env = withDefault(p.Process.Spec.Env, urlVariable, in.own.login.url())
			if password := in.own.login.password; password != "" {
				p.Process.Secrets = append(p.Process.Secrets, password)
			}
		case listen != usualListen:
			p.Process.Spec.Env = withDefault(p.Process.Spec.Env, listenVariable, listen)
		}
	}
}

func withDefault(env []string, name, value string) []string {
	env = slices.DeleteFunc(env, func(entry string) bool { return entry == name+"=" })
	if slices.ContainsFunc(env, func(entry string) bool { return strings.HasPrefix(entry, name+"=") }) {
		return env
	}
	return append(env, name+"="+value)
}
