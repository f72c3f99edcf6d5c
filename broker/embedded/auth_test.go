package embedded_test

import (
	"bytes"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker/embedded"
)

// log is a buffer for a logger.
type log struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// TestUsers checks that users with password hashes can log in from anywhere, and that guest then
// works only through Dial.
func TestUsers(t *testing.T) {
	const secret, hash = "U*U", "$2y$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW" // cheap; HashPassword's are not
	var l log
	b := open(t, embedded.Options{Users: map[string]embedded.Hash{"ann": hash}, Logger: slog.New(slog.NewTextHandler(&l, &slog.HandlerOptions{Level: slog.LevelDebug}))})
	addr := listen(t, b)
	var all sync.WaitGroup // a refusal takes three seconds
	for _, c := range []struct {
		user, password string
		ok             bool
	}{{"ann", secret, true}, {"ann", "wr0ng!", false}, {"bob", secret, false}} {
		all.Go(func() {
			conn, err := amqp.DialConfig("amqp://"+addr+"/", amqp.Config{SASL: []amqp.Authentication{&amqp.PlainAuth{Username: c.user, Password: c.password}}})
			switch {
			case c.ok && err == nil:
				conn.Close()
			case c.ok || !errors.Is(err, amqp.ErrCredentials):
				t.Errorf("%s %s: %v", c.user, c.password, err)
			}
		})
	}
	all.Wait()
	_, err := amqp.Dial("amqp://guest:guest@" + addr + "/")
	wantRefusal(t, err, "this broker needs a password")
	dial(t, b, amqp.Config{}) // guest
	text := l.String()
	if strings.Contains(text, secret) || strings.Contains(text, "wr0ng") || strings.Contains(text, "$2y$") {
		t.Errorf("the log has secrets:\n%s", text)
	}
	for _, want := range []string{"connection opened", `user=ann`, "login refused", `reason="user 'bob' - invalid credentials"`, "remote=127.0.0.1:"} {
		if !strings.Contains(text, want) {
			t.Errorf("the log lacks %s:\n%s", want, text)
		}
	}
}

// TestGuestIsLocal checks that guest cannot log in from an address other than loopback.
func TestGuestIsLocal(t *testing.T) {
	b := open(t, embedded.Options{})
	addr := ownAddress(t)
	l, err := net.Listen("tcp", net.JoinHostPort(addr, "0"))
	if err != nil {
		t.Skipf("cannot listen on %s: %v", addr, err)
	}
	serve(t, b, l)
	_, err = amqp.Dial("amqp://guest:guest@" + l.Addr().String() + "/")
	wantRefusal(t, err, "it has not connected over loopback. Start magne-actors with MAGNE_BROKER_EMBEDDED_PASSWORD")
}

func wantRefusal(t *testing.T, err error, reason string) {
	t.Helper()
	if reply, ok := errors.AsType[*amqp.Error](err); !ok || reply.Code != amqp.AccessRefused || !strings.Contains(reply.Reason, reason) {
		t.Errorf("got %v, want 403 with %q", err, reason)
	}
}

// ownAddress returns an address of this machine that is not loopback.
func ownAddress(t *testing.T) string {
	t.Helper()
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range addrs {
		if ip, ok := a.(*net.IPNet); ok && !ip.IP.IsLoopback() && ip.IP.To4() != nil {
			return ip.IP.String()
		}
	}
	t.Skip("this machine has no address but loopback")
	return ""
}

func TestInvalidOptions(t *testing.T) {
	for want, o := range map[string]embedded.Options{
		`password hash of user "ann": neither`:     {Users: map[string]embedded.Hash{"ann": "plain"}},
		"user name is empty":                       {Users: map[string]embedded.Hash{"": "x"}},
		"heartbeat interval is 500ms":              {Heartbeat: 500e6},
		"limit on channels is 70000":               {Limits: embedded.Limits{Channels: 70000}},
		"limit on frame bytes is 100":              {Limits: embedded.Limits{FrameBytes: 100}},
		"limit on connections is -1":               {Limits: embedded.Limits{Connections: -1}},
		"handshake timeout is -1s: want more than": {Limits: embedded.Limits{Handshake: -1e9}},
	} {
		if _, err := embedded.Open(o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
