package amqp

import (
	"context"
	"errors"
	"net"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyErrorsOfTLSAreMarked(t *testing.T) {
	untrusted := httptest.NewTLSServer(nil)
	defer untrusted.Close()
	closing, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		if c, err := closing.Accept(); err == nil {
			c.Close()
		}
	}()
	defer func() {
		closing.Close()
		<-closed
	}()
	address := untrusted.Listener.Addr().String()
	missing := filepath.Join(t.TempDir(), "missing.pem")
	for _, c := range []struct {
		name, url string
		want      bool
	}{
		{"untrusted certificate", "amqps://guest:guest@" + address, true},
		{"missing file", "amqps://guest:guest@" + address + "/?cacertfile=" + missing, true},
		{"closed connection", "amqps://guest:guest@" + closing.Addr().String() + "/certificates", false},
	} {
		_, err := Dialer{URL: c.url}.Dial(t.Context())
		if _, got := errors.AsType[tlsError](err); err == nil || got != c.want {
			t.Errorf("%s: got %v for the error %v, want %v", c.name, got, err, c.want)
		}
	}
	if _, ok := errors.AsType[tlsError](markAlert(errors.New(`Exception (501) Reason: "remote error: tls: certificate required"`))); !ok {
		t.Error("an alert after the handshake is not marked")
	}
}

func TestAPlainURLWithATLSPortIsExplained(t *testing.T) {
	t.Parallel()
	client, server := net.Pipe()
	defer server.Close()
	go func() {
		_, _ = server.Read(make([]byte, 8))
		_, _ = server.Write([]byte("\x15\x03\x03\x00\x02\x02\x0a")) // RabbitMQ's TLS alert
	}()
	d := Local(func(context.Context) (net.Conn, error) { return client, nil })
	if _, err := d.Admin(t.Context()); err == nil || !strings.Contains(err.Error(), "use amqps://") {
		t.Errorf("got %v, want advice to use amqps://", err)
	}
}
