package setupcmd

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/program/admin/topology"
)

func examineBroker(t *testing.T, keys, urlFlag string) *examination {
	t.Helper()
	e := &term.Env{Stdin: strings.NewReader("version: 1\npools: {work: {}}\nbroker: {" + keys + "}"), Stderr: io.Discard}
	flags := &topologyFlags{BrokerFlags: connect.BrokerFlags{File: "-", URL: urlFlag, Timeout: time.Minute}, given: func(string) bool { return false }}
	x, err := examine(t.Context(), e, &doctorFlags{topologyFlags: flags})
	if err != nil {
		t.Fatal(err)
	}
	return x
}

func TestManagementListsBindingsForAnInstancesConfiguration(t *testing.T) {
	t.Parallel()
	var askedForBindings atomic.Bool
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "bindings") {
			askedForBindings.Store(true)
		}
		_, _ = io.WriteString(w, "[]")
	}))
	defer api.Close()
	x := examineBroker(t, "url: 'amqp://mq.test/', management: '"+api.URL+"'", "")
	x.Flags.Socket = "magne.sock" // as after asking an instance
	_, err := listed(t.Context(), x.Broker)
	if !askedForBindings.Load() {
		t.Errorf("the bindings were not listed: %v", err)
	}
}

func TestDoctorKnowsTheUserOfBrokerAuth(t *testing.T) {
	t.Parallel()
	for keys, want := range map[string]string{
		"url: 'amqps://mq.test/'":                         "guest",
		"url: 'amqps://mq.test/', auth: {user: app}":      "app",
		"url: 'amqps://mq.test/?auth_mechanism=external'": "",
	} {
		if got := examineBroker(t, keys, "").facts.User; got != want {
			t.Errorf("%s: got the user %q, want %q", keys, got, want)
		}
	}
}

func TestLoginInTheURLFlagOverridesBrokerAuth(t *testing.T) {
	t.Parallel()
	for _, auth := range []string{"user: worker, password: secret", "mechanism: external, user: worker"} {
		for url, want := range map[string]string{"amqps://deployer:pw@mq.test/": "deployer", "amqps://other.test/": "worker"} {
			x := examineBroker(t, "url: 'amqps://mq.test/?certfile=c&keyfile=k', auth: {"+auth+"}", url)
			if x.facts.User != want {
				t.Errorf("%s with --url %s: got the user %q, want %q", auth, url, x.facts.User, want)
			}
		}
	}
}

func TestTheURLFlagReplacesTheConfiguredQuery(t *testing.T) {
	t.Parallel()
	const keys = "url: 'amqps://mq.test/?auth_mechanism=external&server_name_indication=old', tls: {min_version: '1.2'}"
	d := examineBroker(t, keys, "amqps://other.test/?server_name_indication=new").Dialer
	if d.External || d.TLS.ServerName != "new" {
		t.Errorf("got external %v and the server name %q, want those of --url", d.External, d.TLS.ServerName)
	}
}

func TestAPolicyThatCannotBeReadIsNotCalledMissing(t *testing.T) {
	for state, want := range map[topology.State]string{topology.Unknown: "could not be checked", topology.Create: "was not set"} {
		if got := (&plannedPolicies{plannedPolicy: plannedPolicy{State: state, Error: "refused"}}).text(); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
