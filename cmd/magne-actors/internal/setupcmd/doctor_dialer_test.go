package setupcmd

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/program/control"
)

func TestDoctorDoesNotWarnAboutAPlaceholderURL(t *testing.T) {
	local := amqp.Local(nil).URL
	for name, c := range map[string]struct {
		url, tunnel string
		warns       bool
	}{
		"custom dialer":       {control.UnknownBroker, control.UnknownBroker, false},
		"amqp.Local":          {local, local, false},
		"host named embedded": {local, "", true},
		"NetDial with a host": {"amqp://mq.invalid/", "amqp://mq.invalid/", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			f := &doctorFlags{topologyFlags: addTopologyFlags(new(cobra.Command))}
			f.Socket = serveConfiguration(t, c.url, c.tunnel)
			x, err := examine(t.Context(), &term.Env{Stderr: io.Discard}, f) // it does not connect to the broker
			if err != nil {
				t.Fatal(err)
			}
			text := x.diagnosis("").text(false)
			for _, warning := range []string{"in the clear", "the user is guest"} {
				if got := strings.Contains(text, warning); got != c.warns {
					t.Errorf("warning %q: got %v, want %v:\n%s", warning, got, c.warns, text)
				}
			}
		})
	}
}

// serveConfiguration serves a Go program's configuration on a socket in the current directory.
func serveConfiguration(t *testing.T, url, tunnel string) (socket string) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "unix", "magne.sock")
	if err != nil {
		t.Fatal(err)
	}
	text := `{version: 1, broker: {url: "` + url + `"}, pools: {work: {queue: work, tasks: {mail: {builtin: echo}}}}}`
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		c := control.Configuration{File: "/magne.yaml", Text: []byte(text), Library: true, TunnelURL: tunnel}
		if err := json.NewEncoder(w).Encode(c); err != nil {
			t.Error(err)
		}
	}))
	_ = s.Listener.Close()
	s.Listener = l
	s.Start()
	t.Cleanup(s.Close)
	return l.Addr().String()
}
