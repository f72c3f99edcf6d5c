package main

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/dlq"
)

// TestStored checks that this version reads the same messages as a release did from its broker files, its
// spool and its `dlq export`. stored/make.sh has written them. No message is due on the synctest clock.
func TestStored(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("stored")); err != nil {
		t.Fatal(err)
	}
	want, err := os.ReadFile(filepath.Join(dir, "messages.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		b, err := embedded.Open(embedded.Options{Dir: filepath.Join(dir, "data")})
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()
		dialer := amqp.Dialer{URL: "amqp://stored/", NetDial: func(ctx context.Context, _, _ string) (net.Conn, error) { return b.Dial(ctx) }}
		p, err := publisher.New(publisher.Options{Dialer: dialer, SpoolDir: filepath.Join(dir, "spool")})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // it publishes what waits in the spool
		if err := p.Close(t.Context()); err != nil {
			t.Error(err)
		}
		got := messages(t, b, dialer)
		if diff := cmp.Diff(strings.Split(string(want), "\n"), strings.Split(got, "\n")); diff != "" {
			t.Errorf("-stored +read:\n%s", diff)
		}
	})
	for line := range strings.Lines(string(want)) {
		d, err := dlq.Decode([]byte(line))
		if err != nil {
			t.Fatalf("%v: %s", err, line)
		}
		if again, err := dlq.Encode(d); err != nil || string(again) != line {
			t.Errorf("got %s, %v\nwant %s", again, err, line)
		}
	}
}

// messages are those of all queues, as `dlq export` writes them.
func messages(t *testing.T, b *embedded.Broker, d amqp.Dialer) string {
	t.Helper()
	admin, err := d.Admin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close(t.Context())
	var text strings.Builder
	for _, q := range b.Status().Queues {
		if q.Ready == 0 {
			continue
		}
		list, err := admin.Peek(t.Context(), q.Name, q.Ready)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range list {
			line, err := dlq.Encode(m)
			if err != nil {
				t.Fatal(err)
			}
			text.Write(line)
			if m.MessageID == "all" && m.Headers["x-delivery-count"] != int64(1) {
				t.Errorf("deliveries before: got %v, want 1", m.Headers["x-delivery-count"])
			}
		}
	}
	return text.String()
}
