package main

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// stopAfter is how long a command such as run or events may go on before it gets SIGTERM.
const stopAfter = 3 * time.Second

// placeholders has a value for each placeholder in the commands' usage lines.
var placeholders = map[string]string{
	"POOL": "work", "QUEUE": "work", "NODE": "work", "WORKER": "work/1", "WORKERS": "2", "TASK": "hello", "ARG": "1", "ID": "17",
	"NAME": "tick", "JSON": "1", "N": "4", "TIME": "1h", "SIGNAL": "USR1", "ROLE": "reader", "OUTBOX": "orders", "FILE": "file", "DIR": "dir",
	"CMD": "true", "PROGRAM": "missing:worker", "APP": "missing", "MODULE": "missing", "KEY": "acme", "DURATION": "1h", "PREFIX": "acme",
}

var (
	optionalPart = regexp.MustCompile(` ?\[[^\]]*\]`)
	alternatives = regexp.MustCompile(` \| .*|\|\S+`)
	placeholder  = regexp.MustCompile(`\b[A-Z]+\b`)
)

// linesOf returns the arguments with which the test runs a command: the required ones, all of them, and
// the required ones with --all.
func linesOf(t *testing.T, cmd *cobra.Command) []string {
	_, usage, _ := strings.Cut(cmd.Use, " ")
	usage = strings.NewReplacer("[flags] ", "", "...", "", "-A APP", "--app APP").Replace(usage)
	required := optionalPart.ReplaceAllString(usage, "")
	usages := []string{required, strings.NewReplacer("[", "", "]", "").Replace(usage)}
	if cmd.Flag("all") != nil {
		usages = append(usages, "--all "+required)
	}
	command := strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name())
	for flag, value := range map[string]string{"yes": "true", "print": "true", "listen": instance.FreeAddress(t)} {
		if cmd.Flag(flag) != nil && (flag != "print" || cmd.Name() == "ui") { // ui would open a browser
			command += fmt.Sprintf(" --%s=%s", flag, value)
		}
	}
	var lines []string
	for _, usage := range slices.Compact(usages) {
		lines = append(lines, command+" "+placeholder.ReplaceAllStringFunc(alternatives.ReplaceAllString(usage, ""), func(name string) string {
			if placeholders[name] == "" {
				t.Fatalf("add a value for %s to placeholders", name)
			}
			return placeholders[name]
		}))
	}
	return lines
}

// addressWithoutBroker returns the address of a server of this test that closes every connection.
func addressWithoutBroker(t *testing.T) string {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ConnState = func(c net.Conn, _ http.ConnState) { _ = c.Close() }
	server.Start()
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// surroundings are what a command can find out about its broker.
type surroundings struct {
	name   string
	config string // the text of magne.yaml, or ""
	env    []string
}

// run runs a command line in a new directory. A panic fails the test, and so does a failure without a message.
func (s surroundings) run(t *testing.T, line string) {
	dir, err := os.MkdirTemp("", "e2e-") //nolint:usetesting // t.TempDir may be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	work := filepath.Join(dir, "work")
	if err := os.Mkdir(work, 0o700); err != nil {
		t.Fatal(err)
	}
	if s.config != "" {
		if err := os.WriteFile(filepath.Join(work, "magne.yaml"), []byte(s.config), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	// Commands look for an instance up to the home directory. The addresses replace the default ports, which
	// may belong to another program on this machine.
	env := []string{"HOME=" + dir, "XDG_CACHE_HOME=" + dir, "EDITOR=false", "VISUAL=false"}
	if strings.HasPrefix(line, " run ") {
		env = append(env, "MAGNE_BROKER_EMBEDDED_LISTEN="+instance.FreeAddress(t), "MAGNE_CONTROL_WEB_LISTEN="+instance.FreeAddress(t))
	} else {
		env = append(env, "MAGNE_BROKER_EMBEDDED_LISTEN="+addressWithoutBroker(t))
	}
	p := instance.Spawn(t, work, append(env, s.env...), nil, strings.Fields(line)...)
	stop := time.AfterFunc(stopAfter, func() { _ = p.Cmd.Process.Signal(syscall.SIGTERM) })
	code := p.Wait()
	stopped := !stop.Stop()
	output := p.Stdout.String() + p.Stderr.String()
	t.Logf("%s:%s: exit status %d: %.200s", s.name, line, code, output)
	if strings.Contains(output, "panic: ") || code != 0 && output == "" && !stopped {
		t.Errorf("with %s,%s: got exit status %d and this output, want a result or an error message:\n%s", s.name, line, code, output)
	}
}

// TestNoCommandPanics runs each command of the tree with each way of finding a broker, and with none.
func TestNoCommandPanics(t *testing.T) {
	testenv.Slow(t)
	const pools = "work: {store: true, tasks: {hello: {builtin: echo}}}"
	const top = "store: {}\nschedules: {tick: {every: 1h, task: hello, queue: work}}"
	each(newRoot(&term.Env{}), func(cmd *cobra.Command) {
		lines := linesOf(t, cmd)
		t.Run(cmd.CommandPath(), func(t *testing.T) {
			t.Parallel()
			a := instance.Start(t, instance.Setup{Pools: pools, Top: top}) // its own, because the command may stop it
			url := "amqp://guest:guest@" + a.Listen + "/"
			config := fmt.Sprintf("version: 1\npools: {%s}\n", pools) + top
			for _, s := range []surroundings{
				{name: "nothing"},
				{name: "only a magne.yaml", config: config},
				{name: "only a magne.yaml, whose broker runs", config: strings.Replace(config, "store: {}", "store: {url: 'sqlite:jobs.db'}", 1) + "\nbroker: {url: " + url + "}"},
				{name: "only MAGNE_BROKER_URL", env: []string{"MAGNE_BROKER_URL=" + url}},
				{name: "only an instance", env: []string{"MAGNE_CONTROL_SOCKET=" + a.Socket, "MAGNE_BROKER_EMBEDDED_LISTEN=" + a.Listen}},
			} {
				for _, line := range lines {
					s.run(t, line)
				}
			}
		})
	})
}

func TestListsWithOnlyABrokerURLNeedAQueue(t *testing.T) {
	t.Parallel()
	a := instance.Start(t, instance.Setup{Pools: "work: {tasks: {hello: {builtin: echo}}}"})
	env := []string{"MAGNE_BROKER_URL=amqp://guest:guest@" + a.Listen + "/"}
	for _, command := range []string{"dlq", "queue"} {
		instance.Contains(t, instance.CommandIn(t, t.TempDir(), env, nil, command, "list").Want(t, 2).Stderr, command+" list QUEUE")
		instance.Contains(t, instance.CommandIn(t, t.TempDir(), env, nil, command, "list", "work").Want(t, 0).Stdout, "work")
	}
}
