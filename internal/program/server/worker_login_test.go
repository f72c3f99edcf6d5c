package server

import (
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/supervisor/process"
)

// toldAboutBroker returns the variables about the broker and the secrets of a pool with the given process keys.
func toldAboutBroker(t *testing.T, broker, keys string, environ ...string) (env, secrets []string) {
	t.Helper()
	text := "version: 1\nbroker: {" + broker + "}\npools: {work: {mode: process, process: {command: [/bin/sh], " + keys + "}}}"
	f, err := config.Parse(strings.NewReader(text), "test", environ)
	if err != nil {
		t.Fatal(err)
	}
	o, err := f.Options(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	in := &instance{config: f}
	if in.brokerURL, err = externalURL(t.Context(), f); err != nil {
		t.Fatal(err)
	}
	in.tellBroker(f, o.Pools)
	told := o.Pools[0].Process
	return slices.DeleteFunc(told.Spec.Env, func(v string) bool { return !strings.Contains(v, "BROKER") }), told.Secrets
}

func TestWorkersGetTheURLOfAnExternalBrokerUnlessTheyAreIsolated(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("p@ss/word\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const plain, all = "url: 'amqp://app:pw@mq/shop'", "env_inherit: ['*']"
	for name, c := range map[string]struct {
		broker, keys string
		environ      []string
		want         string
	}{
		"broker.url":             {broker: plain, want: "amqp://app:pw@mq/shop"},
		"broker.urls":            {broker: "urls: ['amqp://a/%2F', 'amqp://b/%2F']", want: "amqp://a/%2F"},
		"a node on this machine": {broker: "urls: ['amqp://a/', 'amqp://localhost/']", want: "amqp://localhost/"},
		"broker.auth":            {broker: plain + ", auth: {user: worker, password_file: " + file + "}", want: "amqp://worker:p%40ss%2Fword@mq/shop"},
		"broker.tls":             {broker: "url: 'amqps://mq/?heartbeat=5', tls: {server_name: name}", want: "amqps://mq/?heartbeat=5&server_name_indication=name"},
		"an empty env_inherit":   {broker: plain, keys: "env_inherit: []"},
		"another user":           {broker: plain, keys: "user: root, " + all},
		"another user who asks": {
			broker: plain, keys: "user: root, env_inherit: [MAGNE_BROKER_URL]", want: "amqp://app:pw@mq/shop",
		},
		"the pool's own URL": {broker: plain, keys: "env: {MAGNE_BROKER_URL: 'amqp://other/'}", want: "MAGNE_BROKER_URL=amqp://other/"},
		"an inherited URL with a login": {
			keys: all, environ: []string{"MAGNE_BROKER_URL=amqp://app:own@mq/", "MAGNE_BROKER_AUTH_USER=worker", "MAGNE_BROKER_AUTH_PASSWORD=pw"},
			want: "MAGNE_BROKER_URL=amqp://app:own@mq/",
		},
	} {
		env, _ := toldAboutBroker(t, c.broker, c.keys, c.environ...)
		if got := strings.TrimPrefix(strings.Join(env, " "), "MAGNE_INSTANCE_BROKER_URL="); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
	if _, secrets := toldAboutBroker(t, plain, ""); !slices.Equal(secrets, []string{"app:pw@"}) {
		t.Errorf("got the secrets %q, want the login", secrets)
	}
}

func TestTheTLSFilesInAWorkersURLAreAbsolute(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	query := url.Values{"cacertfile": {"ca.pem"}, "certfile": {"replaced.pem"}}
	if err := addTLS(query, config.TLS{CertFile: "/etc/cert.pem", KeyFile: "key.pem"}); err != nil {
		t.Fatal(err)
	}
	want := url.Values{"cacertfile": {filepath.Join(dir, "ca.pem")}, "certfile": {"/etc/cert.pem"}, "keyfile": {filepath.Join(dir, "key.pem")}}
	if d := cmp.Diff(want, query); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}

func TestWorkersGetTheEmbeddedBrokersLoginUnlessTheyAreIsolated(t *testing.T) {
	t.Parallel()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	login := &workerLogin{listener: listener, password: "secret"}
	trusted := &config.Process{EnvInherit: []string{"PATH"}}
	otherUser := &config.Process{EnvInherit: []string{"*"}, User: "www-data"}
	usual := config.Embedded{Listen: usualListen}
	for name, c := range map[string]struct {
		broker config.Embedded
		login  *workerLogin
		pool   config.Pool
		want   []string
	}{
		"the defaults":    {broker: usual, pool: config.Pool{Process: trusted}},
		"another address": {broker: config.Embedded{Listen: ":5673"}, pool: config.Pool{Process: otherUser}, want: []string{"MAGNE_BROKER_EMBEDDED_LISTEN=:5673"}},
		"a password":      {broker: usual, login: login, pool: config.Pool{Process: trusted}, want: []string{"MAGNE_BROKER_URL=" + login.url()}},
		"a password and an application": {
			broker: usual, login: login, pool: config.Pool{Process: trusted, App: "proj"},
			want: []string{"MAGNE_BROKER_URL=" + login.url(), "MAGNE_APP_BROKER_URL=" + login.url()},
		},
		"a password and another user":         {broker: usual, login: login, pool: config.Pool{Process: otherUser, App: "proj"}},
		"a password and an empty env_inherit": {broker: usual, login: login, pool: config.Pool{Process: &config.Process{}}},
		"TLS and another user": {
			broker: config.Embedded{Listen: usualListen, TLS: config.Certificate{CertFile: "cert.pem"}}, login: login,
			pool: config.Pool{Process: otherUser}, want: []string{"MAGNE_NO_DEFAULT_BROKER=1"},
		},
	} {
		var o process.Options
		tellEmbedded(&c.broker, c.login, c.pool, &o)
		if d := cmp.Diff(c.want, o.Spec.Env); d != "" {
			t.Errorf("%s (-want +got):\n%s", name, d)
		}
		if isTold := strings.Contains(strings.Join(o.Spec.Env, " "), login.password); isTold != slices.Contains(o.Secrets, login.password) {
			t.Errorf("%s: got the secrets %q for the variables %q", name, o.Secrets, o.Spec.Env)
		}
	}
}
