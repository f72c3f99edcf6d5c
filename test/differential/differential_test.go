package differential_test

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func TestMain(m *testing.M) { os.Exit(instance.Main(m)) }

func TestCelery(t *testing.T) {
	testenv.Extended(t)
	t.Parallel()
	framework{"celery", testenv.Conda(t, "python-new", "python3")}.compareAll(t)
}

func TestDramatiq(t *testing.T) {
	testenv.Extended(t)
	t.Parallel()
	const python = "/usr/bin/python3"
	if exec.Command(python, "-c", "import dramatiq, pika").Run() != nil {
		t.Skip("Debian has no Dramatiq to install: name a directory that has it in PYTHONPATH")
	}
	framework{"dramatiq", python}.compareAll(t)
}

// TestManual checks that the manual lists exactly the intended differences.
func TestManual(t *testing.T) {
	t.Parallel()
	row := regexp.MustCompile("(?m)^\\|.*\\| `([a-z-]+)` \\|$")
	const page = "docs/internals/differential-tests.md"
	for name, differences := range intended(t) {
		_, table, _ := strings.Cut(read(t, testenv.File(t, page)), "\n## Intended differences in "+name+"_sessions.py\n")
		table, _, _ = strings.Cut(table, "\n## ")
		var listed []string
		for _, match := range row.FindAllStringSubmatch(table, -1) {
			listed = append(listed, match[1])
		}
		slices.Sort(listed)
		if diff := cmp.Diff(slices.Sorted(maps.Keys(differences)), listed); diff != "" {
			t.Errorf("%s, the table for %s (-testdata/intended.json +manual):\n%s", page, name, diff)
		}
		sessions := read(t, "testdata/"+name+"_sessions.py")
		for scenario := range differences {
			if !strings.Contains(sessions, `"`+scenario+`"`) {
				t.Errorf("testdata/intended.json names %s, which is not a scenario of %s", scenario, name)
			}
		}
	}
}

// observations holds what a session saw, by scenario and aspect.
type observations map[string]map[string]any

// difference holds the aspects of a scenario in which the workers differ, each with the value under
// the framework's own worker and under magne-actors.
type difference map[string][2]any

// intended returns the intended differences, by framework and scenario.
func intended(t *testing.T) map[string]map[string]difference {
	return instance.Decode[map[string]map[string]difference](t, read(t, "testdata/intended.json"))
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

type framework struct{ name, python string }

// compareAll compares every session on RabbitMQ with job records. It also compares the outage on the embedded
// broker, where the database for the records is down.
func (f framework) compareAll(t *testing.T) {
	testenv.Require4(t)
	found := regexp.MustCompile(`(?m)^@session\ndef (\w+)`).FindAllStringSubmatch(read(t, "testdata/"+f.name+"_sessions.py"), -1)
	if len(found) == 0 {
		t.Fatal("found no session")
	}
	for _, match := range found {
		t.Run(match[1], func(t *testing.T) {
			f.compare(t, match[1], "sqlite:"+filepath.Join(t.TempDir(), "jobs.db"), func() string { return testenv.RabbitMQ(t) })
		})
	}
	t.Run("outage_embedded", func(t *testing.T) {
		f.compare(t, "outage", "postgres://"+instance.FreeAddress(t)+"/jobs", func() string { return instance.StartBroker(t).URL })
	})
}

// compare runs a session under both workers at the same time.
func (f framework) compare(t *testing.T, session, storeURL string, broker func() string) {
	t.Parallel()
	url, program := broker(), instance.Program(t)
	var own, ours observations
	var both sync.WaitGroup
	both.Go(func() { own = f.run(t, session, url, "") })
	both.Go(func() { ours = f.run(t, session, url, program, "MAGNE_STORE_URL="+storeURL) })
	both.Wait()
	if t.Failed() {
		return
	}
	if len(own) == 0 || len(own) != len(ours) {
		t.Fatalf("got %d scenarios under the own worker and %d under magne-actors", len(own), len(ours))
	}
	want := intended(t)[f.name]
	for _, scenario := range slices.Sorted(maps.Keys(own)) {
		t.Logf("%s: %v", scenario, own[scenario])
		if diff := cmp.Diff(want[scenario], differenceOf(own[scenario], ours[scenario])); diff != "" {
			t.Errorf("%s: differences as [own worker, magne-actors] (-intended +got):\n%s", scenario, diff)
		}
	}
}

func differenceOf(own, ours map[string]any) difference {
	d := difference{}
	for _, side := range []map[string]any{own, ours} {
		for aspect := range side {
			if !cmp.Equal(own[aspect], ours[aspect]) {
				d[aspect] = [2]any{own[aspect], ours[aspect]}
			}
		}
	}
	if len(d) == 0 {
		return nil
	}
	return d
}

// run runs a session under program, or under the framework's own worker if program is "".
func (f framework) run(t *testing.T, session, url, program string, env ...string) (seen observations) {
	dir, err := os.MkdirTemp("", "diff-") //nolint:usetesting // t.TempDir may be too long for a socket
	if err != nil {
		t.Error(err)
		return nil
	}
	defer os.RemoveAll(dir)
	ctx, cancel := context.WithTimeout(t.Context(), 5*testenv.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, f.python, "-B", "testdata/"+f.name+"_sessions.py")
	cmd.Env = instance.Environment("PATH="+filepath.Dir(f.python)+":/bin", "SESSION="+session, "BROKER="+url, "PROGRAM="+program, "HERE="+dir)
	cmd.Env = append(cmd.Env, env...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGINT) } // so that it kills its worker
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(out, &seen)
	}
	if err != nil {
		t.Errorf("the session with the program %q: %v\n%s", program, err, &stderr)
	}
	return seen
}
