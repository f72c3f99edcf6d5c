package control_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"database/sql"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/control"
	client "github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/magnetest"
)

func succeed(context.Context, string) error { return nil }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func serve(t *testing.T, m *magne.Runtime) (*control.Server, client.Client) {
	s, err := control.New(m.System(), control.Options{Broker: m.Broker()})
	check(t, err)
	c := client.Client{Socket: filepath.Join(t.TempDir(), "s")}
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(t.Context(), c.Socket) }()
	t.Cleanup(func() { check(t, <-ended) })
	testenv.Eventually(t, "the socket answers", func() (bool, any) {
		_, err := c.Status(t.Context())
		return err == nil, err
	})
	return s, c
}

func TestMountedUI(t *testing.T) {
	s, _ := serve(t, magnetest.Start(t, magne.Job[string]{Name: "hello"}.Do(succeed)))
	for _, c := range []struct {
		h                  http.Handler
		method, path, site string
		want               int
	}{
		{s.UI("/"), "GET", "/jobs", "", 200},
		{s.UI("/jobs"), "GET", "/jobs", "", 303},
		{s.UI("/jobs/"), "GET", "/jobs/jobs", "", 200},
		{http.StripPrefix("/static", s.UI("/static/")), "GET", "/static/static/page.js", "", 200},
		{s.ReadOnlyUI("/a/"), "GET", "/a/", "", 200},
		{s.ReadOnlyUI("/a/"), "POST", "/a/dead/replay", "same-origin", 403},
		{s.UI("/a/"), "POST", "/a/dead/replay", "cross-site", 403},
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), c.method, c.path, nil)
		r.Header.Set("Sec-Fetch-Site", c.site)
		c.h.ServeHTTP(w, r)
		if w.Code != c.want {
			t.Errorf("%s %s %s: got %d, want %d", c.method, c.path, c.site, w.Code, c.want)
		}
	}
}

func TestOnlyAnOperatorsChangeIsAWarning(t *testing.T) {
	m := magnetest.Start(t, magne.Job[string]{Name: "hello"}.Do(succeed))
	_, c := serve(t, m)
	check(t, m.System().Scale(t.Context(), "hello", 2))
	for _, workers := range []int{2, 3, 2} {
		_, err := c.Do(t.Context(), client.Command{Verb: "scale", On: "hello", Workers: workers})
		check(t, err)
		status, err := c.Status(t.Context())
		check(t, err)
		if warned := strings.Contains(fmt.Sprint(status.Warnings), "pool_overridden"); warned != (workers == 3) {
			t.Errorf("%d workers: got %v", workers, status.Warnings)
		}
	}
}

func TestConfigurationHasTheSameQueues(t *testing.T) {
	queues := []broker.Queue{amqp.PriorityQueue("a ${b}", 3), amqp.QuorumQueue("plain")}
	queues[1].Args["x-max-length"] = 7
	o := magne.Options{Timeout: time.Minute, Configure: func(o *actors.Options) { o.Pools[1].Queue = queues[1] }}
	_, c := serve(t, magnetest.StartWith(t, o, magne.Job[string]{Name: "odd", Queue: "a ${b}", Priorities: 3}.Do(succeed), magne.Job[string]{Name: "plain"}.Do(succeed)))
	given, err := c.Configuration(t.Context())
	check(t, err)
	f, err := config.Parse(bytes.NewReader(given.Text), given.File, given.Environment)
	check(t, err)
	for i, want := range queues {
		if got := f.Pools[i].BrokerQueue(); got.Name != want.Name || fmt.Sprint(got.Args) != fmt.Sprint(want.Args) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestCommandsUseTheProgramsTLS(t *testing.T) {
	certificates := httptest.NewTLSServer(nil)
	certificates.Close()
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: certificates.TLS.Certificates})
	check(t, err)
	b, err := embedded.Open(embedded.Options{})
	check(t, err)
	t.Cleanup(func() { check(t, b.Close()) })
	go func() { _ = b.Serve(context.WithoutCancel(t.Context()), l) }()
	d := amqp.Dialer{
		URL: "amqps://nobody:wrong@" + l.Addr().String(), TLS: certificates.Client().Transport.(*http.Transport).TLSClientConfig,
		Login: func(context.Context) (string, string, error) { return "guest", "guest", nil },
	}
	o := magne.Options{URL: d.URL, Configure: func(o *actors.Options) { o.Dialer = d }}
	_, c := serve(t, magnetest.StartWith(t, o, magne.Job[string]{Name: "hello"}.Do(succeed)))
	given, err := c.Configuration(t.Context())
	check(t, err)
	admin, err := amqp.Dialer{URL: given.TunnelURL, NetDial: c.DialBroker}.Admin(t.Context())
	check(t, err)
	defer admin.Close(t.Context())
	if q, err := admin.Queue(t.Context(), "hello"); q.Consumers == 0 {
		t.Errorf("got %+v, %v, want a consumer", q, err)
	}
}

// A second driver of the same name would make a program panic when it starts.
func TestNoDatabaseDriverIsLinked(t *testing.T) {
	if got := sql.Drivers(); len(got) > 0 {
		t.Errorf("got %v, want no drivers", got)
	}
}
