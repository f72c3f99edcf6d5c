package e2e_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/browser"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestGoServiceIsDiagnosedAndRepaired runs a service whose jobs all fail, from a module outside the checkout.
func TestGoServiceIsDiagnosedAndRepaired(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	program := buildGoService(t)
	for _, name := range []string{"instance/embedded", "control/embedded", "instance/rabbitmq", "control/rabbitmq"} {
		t.Run(name, func(t *testing.T) {
			if name == "control/embedded" || name == "instance/rabbitmq" {
				testenv.Extended(t)
			}
			api, kind, _ := strings.Cut(name, "/")
			own, builtIn := instance.FreeAddress(t), instance.FreeAddress(t)
			cmd := instance.Prepare(t.TempDir(), program, api, own)
			cmd.Env = instance.Environment("MAGNE_CONTROL_WEB_LISTEN=" + builtIn)
			if kind == "rabbitmq" {
				_, url := testenv.SharedNode(t).VirtualHost(t)
				cmd.Env = append(cmd.Env, "MAGNE_BROKER_URL="+url, "MAGNE_STORE_URL=sqlite:jobs.db")
			}
			s := goService{instance.Follow(t, cmd), t, cmd.Dir}
			s.await("status", 0, "WARNING", "tasks_failing", "orders: Failing", "the payment service is down")
			s.await("dlq list orders", 0, "25")

			v := visit{Browser: browser.Start(t), t: t, app: &instance.App{Dir: cmd.Dir}}
			v.touch(filepath.Join(cmd.Dir, "repaired"))
			if api == "instance" {
				s.await("job list --state failed", 0, "charge")
				v.Open("http://" + builtIn + "/ui/")
				v.Sees("To open the web UI, run magne-actors ui")
				v.lacks("orders")
				s.Says("magne-actors ui --socket " + filepath.Join(cmd.Dir, "magne.sock"))
				v.openUI()
			} else {
				v.Open("http://" + own + "/login")
			}
			v.Sees("the payment service is down")
			v.Click("Dead letters")
			v.does("Replay all 25", "Replay 25 jobs")
			testenv.Eventually(t, "all jobs succeed", func() (bool, any) { return strings.Count(s.Stdout.String(), "charged") == 25, s.Stdout })
			s.await("status", 0, "HEALTHY")
			s.tryCommands(kind)
			if code := s.Wait(); code != 0 {
				t.Errorf("got exit status %d after stop: %s", code, s.Stderr)
			}
		})
	}
}

type goService struct {
	*instance.Process
	t   *testing.T
	dir string
}

// await repeats a command in the service's directory until it has that exit status and prints the texts.
func (s goService) await(command string, code int, texts ...string) {
	s.t.Helper()
	testenv.Eventually(s.t, fmt.Sprint(command, " prints ", texts), func() (bool, any) {
		s.Running()
		r := instance.CommandIn(s.t, s.dir, nil, nil, strings.Fields(command)...)
		lacks := func(text string) bool { return !strings.Contains(r.Stdout+r.Stderr, text) }
		return r.Code == code && !slices.ContainsFunc(texts, lacks), r
	})
}

// tryCommands runs the other commands, and stop last.
func (s goService) tryCommands(kind string) {
	s.await("logs", 0, "warning raised")
	s.await("publish --wait --priority 3 charge 7", 0)
	s.await("publish --in 1h --id later charge 8", 0)
	s.await("delayed list", 0, "later")
	s.await("queue list", 0, "orders")
	s.await("schedule list", 0, "leap")
	s.await("topology plan", 0)
	s.await("doctor", 0)
	s.await("reload", 1, "a Go program has its settings in its code")
	if kind == "embedded" {
		s.await("broker status", 0, "orders")
	}
	s.await("stop", 0, "stopped")
}

func buildGoService(t *testing.T) string {
	const module = "github.com/magne-actors/magne-actors"
	dir := t.TempDir()
	for _, name := range []string{"go.mod", "go.sum", "test/e2e/testdata/go_service/main.go"} { // the same versions need no download
		text, err := os.ReadFile(testenv.File(t, name))
		if err = errors.Join(err, os.WriteFile(filepath.Join(dir, filepath.Base(name)), text, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	for _, args := range [][]string{
		{"mod", "edit", "-module=example.com/shop", "-require=" + module + "@v0.0.0", "-replace=" + module + "=" + filepath.Dir(testenv.File(t, "go.mod"))},
		{"build", "-o", "shop"},
	} {
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("go %v: %v\n%s", args, err, out)
		}
	}
	return filepath.Join(dir, "shop")
}
