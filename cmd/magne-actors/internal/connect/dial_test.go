package connect

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

func TestATimeoutSaysThatTheCommandDidNotFinish(t *testing.T) {
	declare := func(context.Context) error { return errors.New("declare queue work") }
	expired, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	const want = "the command did not finish within 1m0s: declare queue work"
	if err := Within(expired, time.Minute, declare); exit.Status(err) != exit.CodeTemporary || err.Error() != want {
		t.Errorf("got status %d and %v, want status 75 and %s", exit.Status(err), err, want)
	}
	if err := Within(t.Context(), time.Minute, declare); exit.Status(err) != exit.CodeError {
		t.Errorf("before the deadline: got status %d and %v, want status 1", exit.Status(err), err)
	}
}

func TestTheConnectionLimitGetsAHint(t *testing.T) {
	err := &broker.ReplyError{Code: 530, Text: "NOT_ALLOWED - connection limit (3) is reached"}
	for _, f := range []*config.File{nil, {}} {
		wantHint(t, Unreachable(f, err), "broker.embedded.limits.connections")
	}
}

func TestTLSToAPlainPortGetsAHint(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		defer func() { _ = recover() }()
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = c.Write([]byte("AMQP\x00\x00\x09\x01")) // what a broker says to one who speaks no AMQP
			_ = c.Close()
		}
	}()
	_, err = amqp.Dialer{URL: "amqps://" + l.Addr().String() + "/"}.Dial(t.Context())
	if err == nil {
		t.Fatal("a TLS session with a port that speaks none")
	}
	status, ok := errors.AsType[*exit.StatusError](Unreachable(nil, err))
	if !ok || status.Status != exit.CodeUnreachable || !strings.Contains(status.Hint, "5671") {
		t.Errorf("got %v for %q, want the hint that names the port for TLS", status, err)
	}
}

// TestTokenFile: as an editor or a shell of Windows saves it, too.
func TestTokenFile(t *testing.T) {
	for _, text := range []string{"secret", "secret\n\n", "\ufeffsecret\r\n", "\xff\xfes\x00e\x00c\x00r\x00e\x00t\x00\r\x00\n\x00"} {
		file := filepath.Join(t.TempDir(), "token")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := (&instanceFlags{address: "127.0.0.1:1", tokenFile: file}).remote()
		if err != nil || c.Token != "secret" {
			t.Errorf("%q: got %q, %v", text, c.Token, err)
		}
	}
}
