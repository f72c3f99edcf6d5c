package config_test

import (
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/config"
)

func fileWithWorkers(t *testing.T, text string, environ ...string) *config.File {
	t.Helper()
	text += "\nversion: 1\npools: {p: {mode: process, process: {command: [/bin/sh], env_inherit: ['*']}}}"
	f, err := config.Parse(strings.NewReader(text), "magne.yaml", environ)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func dialerWith(t *testing.T, keys string) amqp.Dialer {
	t.Helper()
	d, err := fileWithWorkers(t, "broker: {"+keys+"}").AMQP(nil)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestLinkTakesMissingTLSKeysFromTheURL(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(nil)
	server.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	url := "url: 'amqps://h/?server_name_indication=query&certfile=c&keyfile=k&cacertfile=" + ca + "', "
	d := dialerWith(t, url+"tls: {min_version: '1.2'}")
	if d.RootCAs == nil || d.TLS.GetClientCertificate == nil || d.TLS.ServerName != "query" {
		t.Errorf("the query is ignored: %+v", d.TLS)
	}
	if got := dialerWith(t, url+"tls: {server_name: key}").TLS.ServerName; got != "key" {
		t.Errorf("got the name %q, want that of broker.tls", got)
	}
	if got := dialerWith(t, url+"urls: ['amqps://b/?server_name_indication=b'], tls: {min_version: '1.2'}").TLS.ServerName; got != "" {
		t.Errorf("the name %q of one node is used for all", got)
	}
}

func TestAMissingFileInTheURLIsReportedThere(t *testing.T) {
	t.Parallel()
	_, err := fileWithWorkers(t, "broker: {url: 'amqps://h/?cacertfile=/missing', tls: {min_version: '1.2'}}").AMQP(nil)
	if err == nil || !strings.Contains(err.Error(), "broker.url: ") {
		t.Errorf("got %v, want an error at broker.url", err)
	}
}

func TestLinkKnowsTheUserOfACertificate(t *testing.T) {
	t.Parallel()
	for keys, want := range map[string]string{
		"url: 'amqps://h/?auth_mechanism=external'":                                "",
		"url: 'amqps://app@h/?auth_mechanism=external'":                            "app",
		"url: 'amqps://h/?auth_mechanism=EXTERNAL', auth: {user: app}":             "app",
		"url: 'amqps://app@h/?certfile=c&keyfile=k', auth: {mechanism: external}":  "",
		"url: 'amqps://u:pw@h/?certfile=c&keyfile=k', auth: {mechanism: external}": "",
	} {
		if d := dialerWith(t, keys); !d.External || d.Login != nil || d.ExternalUser != want {
			t.Errorf("%s: got external %v with the user %q, want %q", keys, d.External, d.ExternalUser, want)
		}
	}
	if dialerWith(t, "url: 'amqps://h/?auth_mechanism=external', auth: {user: u, password: pw}").External {
		t.Error("the password of broker.auth is ignored")
	}
}

func TestLinkAndHostsWarnings(t *testing.T) {
	t.Parallel()
	const (
		broker = "broker: {url: 'amqps://h/', require_tls: true, management: "
		web    = "control: {token: 0123456789abcdef, web: {hosts: "
	)
	for text, want := range map[string]bool{
		broker + "'http://h:15672/'}":         true,
		broker + "'https://h:15671/'}":        false,
		broker + "'http://localhost:15672/'}": false,
		web + "['https://a.test']}}":          true,
		web + "['*.a.test']}}":                true,
		web + "[a.test, 'b.test:8443']}}":     false,
	} {
		got := fmt.Sprint(fileWithWorkers(t, text).Warnings())
		if warns := strings.Contains(got, "broker.management") || strings.Contains(got, "control.web.hosts"); warns != want {
			t.Errorf("%s: got the warnings %s", text, got)
		}
	}
}
