package instance

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Setup is the configuration of an instance.
type Setup struct {
	URL   string   // broker URL; empty selects the embedded broker
	Pools string   // YAML for the pools section, not indented
	Top   string   // additional top-level YAML
	Env   []string // additional environment variables
	Args  []string // additional arguments for `magne-actors run`
	HTTP  bool     // whether to serve health checks and metrics over HTTP

	Panics bool // the handlers panic on purpose, so a logged panic does not fail the test
}

// App is a running instance.
type App struct {
	*Process
	Dir, Config, Socket string
	Listen              string // address of the embedded broker, if there is one
	HTTP                string // address for health checks and metrics, if Setup.HTTP is set
}

// Data returns the embedded broker's data directory.
func (a *App) Data() string { return filepath.Join(a.Dir, "magne-data") }

// FreeAddress returns a loopback address with a port from [testenv.FreePort].
func FreeAddress(t testing.TB) string {
	t.Helper()
	address, err := testenv.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	return address
}

// Write writes the configuration to a temporary directory and returns an App that has not been
// started.
func (s Setup) Write(t testing.TB) *App {
	t.Helper()
	dir, err := os.MkdirTemp("", "e2e-") //nolint:usetesting // t.TempDir may be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	a := &App{Dir: dir, Config: filepath.Join(dir, "magne.yaml"), Socket: filepath.Join(dir, "magne.sock")}
	which := fmt.Sprintf("url: %q", s.URL)
	if s.URL == "" {
		a.Listen = FreeAddress(t)
		which = fmt.Sprintf("embedded: {listen: %q, dir: %s}", a.Listen, a.Data())
	}
	if s.HTTP {
		a.HTTP = FreeAddress(t)
		s.Top += fmt.Sprintf("\nmetrics: {listen: %q}", a.HTTP)
	}
	text := fmt.Sprintf("version: 1\nbroker: {%s, reconnect: {initial: 50ms, max: 500ms}}\ncontrol: {socket: %s}\n%s\npools:\n%s",
		which, a.Socket, s.Top, Indent(s.Pools))
	if err := os.WriteFile(a.Config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return a
}

// Indent indents YAML by two spaces, to nest it under a key.
func Indent(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		b.WriteString("  " + line)
	}
	return b.String()
}

// Launch starts an instance without waiting for it to become healthy.
func Launch(t testing.TB, s Setup) *App {
	t.Helper()
	a := s.Write(t)
	a.Again(t, s)
	return a
}

// Start starts an instance and waits until it is healthy.
func Start(t testing.TB, s Setup) *App {
	t.Helper()
	a := Launch(t, s)
	a.Healthy()
	return a
}

// Again starts the instance's process with the existing configuration. It must not be running.
func (a *App) Again(t testing.TB, s Setup) {
	t.Helper()
	env := append([]string{"XDG_CACHE_HOME=" + a.Dir}, s.Env...) // the crash log must not outlast the test
	a.Process = Spawn(t, a.Dir, env, nil, append([]string{"run", "-c", a.Config}, s.Args...)...)
	a.Panics = s.Panics
}

// Tree fetches the supervision tree over the control socket, without starting a process. It returns
// nil if the instance does not respond. code is the exit code that `magne-actors tree` would have.
func (a *App) Tree() (root *supervisor.Node, code int) {
	a.T.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Timeout)
	defer cancel()
	root, err := control.Client{Socket: a.Socket}.Tree(ctx)
	if err != nil {
		return nil, 3
	}
	return root, int(control.TreeHealth(root))
}

// Until polls the supervision tree until ok returns true.
func (a *App) Until(what string, ok func(root *supervisor.Node, code int) bool) {
	a.T.Helper()
	testenv.Eventually(a.T, what, func() (bool, any) {
		a.Running()
		root, code := a.Tree()
		shown, _ := json.Marshal(root)
		return root != nil && ok(root, code), fmt.Sprintf("exit %d: %s", code, shown)
	})
}

// Listening waits until the control socket answers. Pools can log and run jobs before that.
func (a *App) Listening() {
	a.T.Helper()
	a.Until("the control socket answers", func(*supervisor.Node, int) bool { return true })
}

// Healthy waits until the instance is connected to the broker and consuming.
func (a *App) Healthy() {
	a.T.Helper()
	a.Until("the instance is healthy", func(_ *supervisor.Node, code int) bool { return code == 0 })
}

// UntilNode polls the supervision tree until the node exists and ok returns true for it.
func (a *App) UntilNode(id, what string, ok func(n *supervisor.Node) bool) {
	a.T.Helper()
	a.Until(id+": "+what, func(root *supervisor.Node, _ int) bool {
		n := Find(root, id)
		return n != nil && ok(n)
	})
}

// Settled waits until the pool's router has settled n deliveries and has none in flight.
//
// For more than 32 jobs, the pool needs configured watermarks. Otherwise it can raise its prefetch,
// lower it again and requeue the excess, which makes more deliveries than jobs.
func (a *App) Settled(pool string, n int) {
	a.T.Helper()
	a.UntilNode("router:"+pool, fmt.Sprintf("%d settled", n), func(r *supervisor.Node) bool {
		return Number(r.Settled) == n && Number(r.InFlight) == 0
	})
}

// Empty waits until the pool's router has no deliveries in flight.
func (a *App) Empty(pool string) {
	a.T.Helper()
	a.UntilNode("router:"+pool, "nothing in flight", func(n *supervisor.Node) bool { return Number(n.InFlight) == 0 })
}

// Get sends a GET request to the instance's health and metrics address. It returns code 0 if the
// request fails.
func (a *App) Get(path string) (code int, body string) {
	a.T.Helper()
	client := http.Client{Timeout: testenv.Timeout}
	answer, err := client.Get("http://" + a.HTTP + path)
	if err != nil {
		return 0, err.Error()
	}
	defer answer.Body.Close()
	b, err := io.ReadAll(answer.Body)
	if err != nil {
		return 0, err.Error()
	}
	return answer.StatusCode, string(b)
}

// Ready waits until /readyz responds with the status code and a body that contains text.
func (a *App) Ready(code int, text string) {
	a.T.Helper()
	testenv.Eventually(a.T, fmt.Sprintf("/readyz answers %d with %q", code, text), func() (bool, any) {
		a.Running()
		got, body := a.Get("/readyz")
		if got != 0 && !json.Valid([]byte(body)) {
			a.T.Fatalf("/readyz: not JSON: %s", body)
		}
		return got == code && strings.Contains(body, text), body
	})
}

// Find returns the node with the id, or nil.
func Find(root *supervisor.Node, id string) *supervisor.Node {
	if root == nil || root.ID == id {
		return root
	}
	for _, c := range root.Children {
		if n := Find(c, id); n != nil {
			return n
		}
	}
	return nil
}

// Number returns the value of an optional counter of a tree node, or -1 if it is absent.
func Number(p *int64) int {
	if p == nil {
		return -1
	}
	return int(*p)
}

// Events returns the supervision events of a node and its descendants, oldest first.
func (a *App) Events(node string) []supervisor.Event {
	a.T.Helper()
	return Decode[[]supervisor.Event](a.T, a.Look(0, "events", node, "-o", "json"))
}

// PublishTo publishes a task n times to the queue of a pool.
func (a *App) PublishTo(queue string, n int, words ...string) {
	a.T.Helper()
	args := append([]string{"publish", "-c", a.Config, "--queue", queue, "-n", fmt.Sprint(n)}, words...)
	CommandIn(a.T, a.Dir, nil, nil, args...).Want(a.T, 0)
}

// PIDs returns the process ids of the instance's worker processes.
func (a *App) PIDs() []int {
	a.T.Helper()
	root, _ := a.Tree()
	var pids []int
	var walk func(n *supervisor.Node)
	walk = func(n *supervisor.Node) {
		if n.Kind == "slot" && n.PID != nil {
			pids = append(pids, *n.PID)
		}
		for _, c := range n.Children {
			walk(c)
		}
	}
	if root != nil {
		walk(root)
	}
	return pids
}

// Look runs a magne-actors command against the instance, checks its exit code and returns its stdout.
func (a *App) Look(code int, args ...string) string {
	a.T.Helper()
	return CommandIn(a.T, a.Dir, nil, nil, append(args, "--socket", a.Socket)...).Want(a.T, code).Stdout
}

// Contains fails the test for each want that is not in text.
func Contains(t testing.TB, text string, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in:\n%s", want, text)
		}
	}
}

// Rewrite replaces the first occurrence of from with to in the instance's configuration file.
func (a *App) Rewrite(from, to string) {
	a.T.Helper()
	text, err := os.ReadFile(a.Config)
	if err != nil {
		a.T.Fatal(err)
	}
	if !strings.Contains(string(text), from) {
		a.T.Fatalf("no %q in %s", from, text)
	}
	if err := os.WriteFile(a.Config, []byte(strings.Replace(string(text), from, to, 1)), 0o600); err != nil {
		a.T.Fatal(err)
	}
}

// Change is one entry in the JSON output of the diff and reload commands.
type Change struct{ Pool, Action, Text string }

// Changes runs diff or reload and returns the action for each pool, keyed by pool name.
func (a *App) Changes(args ...string) map[string]string {
	a.T.Helper()
	return a.ChangesWith(0, args...)
}

// ChangesWith is like Changes, for a command that exits with that code.
func (a *App) ChangesWith(code int, args ...string) map[string]string {
	a.T.Helper()
	var list []Change
	if err := json.Unmarshal([]byte(a.Look(code, append(args, "-o", "json")...)), &list); err != nil {
		a.T.Fatal(err)
	}
	actions := map[string]string{}
	for _, c := range list {
		actions[c.Pool] = c.Action
	}
	return actions
}
