package connect

import (
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// serveTLS returns the host and port of a new HTTPS server, and a file with its certificate.
func serveTLS(t *testing.T, h http.HandlerFunc) (address, caFile string) {
	t.Helper()
	server := httptest.NewTLSServer(h)
	t.Cleanup(server.Close)
	caFile = filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(caFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	return server.Listener.Addr().String(), caFile
}

func brokerWithoutFile(t *testing.T) (*Broker, error) {
	t.Helper()
	t.Chdir(t.TempDir())
	t.Setenv("XDG_RUNTIME_DIR", "")
	flags := &BrokerFlags{File: DefaultConfig, mayAsk: true, usesManagement: true, given: func(string) bool { return false }}
	return BrokerOf(t.Context(), &term.Env{Stderr: io.Discard}, flags)
}

func wantHint(t *testing.T, err error, want string) {
	t.Helper()
	if status, ok := errors.AsType[*exit.StatusError](err); !ok || !strings.Contains(status.Hint, want) {
		t.Errorf("got %#v, want a hint with %q", err, want)
	}
}

func TestRequireTLSAppliesWithoutAFile(t *testing.T) {
	t.Setenv("MAGNE_BROKER_URL", "amqp://mq.test/")
	if _, err := brokerWithoutFile(t); err != nil {
		t.Fatal(err)
	}
	t.Setenv("MAGNE_BROKER_REQUIRE_TLS", "true")
	if _, err := brokerWithoutFile(t); exit.Status(err) != exit.CodeUsage {
		t.Errorf("got %v, want a usage error", err)
	}
}

func TestManagementUsesTheBrokersLoginAndTLSAuthority(t *testing.T) {
	address, caFile := serveTLS(t, func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "app" || password != "secret" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		_, _ = io.WriteString(w, "[]")
	})
	list := func() error {
		q, err := brokerWithoutFile(t)
		if err == nil {
			_, err = q.All(t.Context())
		}
		return err
	}
	t.Setenv("MAGNE_BROKER_URL", "amqps://"+address)
	t.Setenv("MAGNE_BROKER_MANAGEMENT", "https://"+address)
	wantHint(t, list(), "broker.tls.ca_file")
	t.Setenv("MAGNE_BROKER_TLS_CA_FILE", caFile)
	wantHint(t, list(), "monitoring")
	t.Setenv("MAGNE_BROKER_AUTH_USER", "app")
	t.Setenv("MAGNE_BROKER_AUTH_PASSWORD", "secret")
	if err := list(); err != nil {
		t.Error(err)
	}
}

func TestACompleteURLNeedsNoOtherVariables(t *testing.T) {
	t.Setenv("MAGNE_BROKER_URL", "amqp://operator:pw@mq.test/")
	t.Setenv("MAGNE_BROKER_AUTH_PASSWORD", "secret")
	t.Setenv("MAGNE_BROKER_TLS_CA_FILE", "missing.pem")
	if q, err := brokerWithoutFile(t); err != nil || q.Dialer.Login != nil {
		t.Errorf("got the error %v, or another login than that of the URL", err)
	}
}

func TestASenderNeedsOnlyTheURL(t *testing.T) {
	t.Setenv("MAGNE_BROKER_MANAGEMENT", "file:/missing")
	if _, err := brokerFromVariables(&term.Env{}, &BrokerFlags{}, "AMQP://mq.test/"); err != nil {
		t.Error(err)
	}
}

func TestThePasswordOfATLSBrokerIsNotSentOverHTTP(t *testing.T) {
	t.Setenv("MAGNE_BROKER_MANAGEMENT", "http://mq.test:15672")
	t.Setenv("MAGNE_BROKER_AUTH_USER", "app")
	t.Setenv("MAGNE_BROKER_AUTH_PASSWORD", "secret")
	for url, want := range map[string]bool{"amqps://mq.test/": false, "amqp://mq.test/": true} {
		t.Setenv("MAGNE_BROKER_URL", url)
		q, err := brokerWithoutFile(t)
		if err != nil {
			t.Fatal(err)
		}
		if c, _, err := q.API(t.Context()); err != nil || c.HasUser() != want {
			t.Errorf("%s: got the error %v, want a login: %v", url, err, want)
		}
	}
}

func TestCAFileSelectsTLS(t *testing.T) {
	t.Setenv(tokenVariable, "secret")
	address, caFile := serveTLS(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "{}") })
	status := func(address, caFile string) error {
		c, err := (&instanceFlags{address: address, caFile: caFile}).remote()
		if err == nil {
			_, err = c.Status(t.Context())
		}
		return NoInstance(err)
	}
	if err := status(address, caFile); err != nil {
		t.Error(err)
	}
	if c, err := (&instanceFlags{address: "http://" + address, caFile: caFile}).remote(); err != nil || c.Address != "http://"+address {
		t.Errorf("got %q and %v, want the address as it was given", c.Address, err)
	}
	wantHint(t, status("https://"+address, ""), "--ca-file")
}

func TestTLSErrorsNameTheirSetting(t *testing.T) {
	t.Parallel()
	address, caFile := serveTLS(t, http.NotFound)
	for query, want := range map[string]string{
		"": "broker.tls.ca_file",
		"server_name_indication=other.test&cacertfile=" + caFile: "broker.tls.server_name",
	} {
		_, err := amqp.Dialer{URL: "amqps://" + address + "/?" + query}.Dial(t.Context())
		wantHint(t, Unreachable(nil, err), want)
	}
}

func TestAWrongUserForACertificateIsNotTemporary(t *testing.T) {
	t.Parallel()
	wantHint(t, explainFleet(fmt.Errorf("%w: user_id property set to 'a' but authenticated user was 'b'", broker.ErrUnknown)), "broker.auth.user")
	wantHint(t, explainFleet(broker.ErrUnknown), "try again")
}
