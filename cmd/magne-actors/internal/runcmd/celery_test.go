package runcmd

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/internal/program/appconfig"
)

// TestEveryOptionIsAFlag: the commands accept each name in their tables, with or without a value as
// the table says.
func TestEveryOptionIsAFlag(t *testing.T) {
	for name, add := range map[string]func(*cobra.Command){"celery": new(celeryFlags).add, "dramatiq": new(dramatiqFlags).add} {
		cmd := new(cobra.Command)
		add(cmd)
		for _, o := range appconfig.Options(name) {
			for spelling := range strings.FieldsSeq(o.Names) {
				args := []string{spelling, "1"}
				if o.Switch {
					args = args[:1]
				}
				if err := cmd.ParseFlags(args); o.IsFlag() && (err != nil || cmd.Flags().NArg() > 0) {
					t.Errorf("%s %q: got %v and the arguments %q, want it to be a flag", name, args, err, cmd.Flags().Args())
				}
			}
		}
	}
}

func TestCeleryVariables(t *testing.T) {
	env := map[string]string{
		"CELERY_APP": "proj", "CELERY_WORKER_QUEUES": "mail,video", "CELERY_WORKER_CONCURRENCY": "9", "CELERY_WORKER_BEAT": "yes",
		"CELERY_WORKER_TASK_EVENTS": "off", "CELERY_WORKER_DETACH": "1", "CELERY_WORKER_PURGE": "0", "CELERY_WORKER_TIME_LIMIT": "soon",
	}
	f, cmd := new(celeryFlags), new(cobra.Command)
	f.add(cmd)
	if err := cmd.ParseFlags([]string{"-c", "2", "--schedule", "state", "--statedb="}); err != nil {
		t.Fatal(err)
	}
	refused := readOptions(cmd.Flags(), appconfig.Options("celery"), func(name string) string { return env[name] })
	if len(refused) != 2 || !strings.HasPrefix(refused[0].What, "CELERY_WORKER_TIME_LIMIT ") || !strings.HasPrefix(refused[1].What, "CELERY_WORKER_DETACH ") {
		t.Errorf("got %v, want the time limit and the detaching refused", refused)
	}
	f.settle()
	if got, want := strings.Join(f.app, " "), "-A proj -Q mail,video -c 2 --beat --schedule-filename=state"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSeparateAppFlags(t *testing.T) {
	for line, want := range map[string]string{
		"celery -A proj worker --region eu -c 2 --fast -Ofair": "celery -A proj worker -c 2 -Ofair -- --region eu --fast",
		"celery --fast worker -EBc 4 -Z x --a=b --events":      "celery worker -EBc 4 --events -- --fast -Z x --a=b",
		"celery --prefetch-multiplier -1 -h --a -- -c":         "celery --prefetch-multiplier -1 -h -- --a -c",
		"celery --fast -A": "celery -A",
		"run --fast":       "run --fast",
	} {
		root, celery := new(cobra.Command), &cobra.Command{Use: "celery"}
		new(celeryFlags).add(celery)
		root.AddCommand(celery, &cobra.Command{Use: "run"})
		if got := strings.Join(SeparateAppFlags(root, strings.Fields(line)), " "); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

func TestPIDFile(t *testing.T) {
	ours := strconv.Itoa(os.Getpid()) + "\n"
	for before, replaced := range map[string]bool{"": true, ours: true, "2147483646": true, strconv.Itoa(os.Getppid()): false, "settings": false} {
		path := filepath.Join(t.TempDir(), "pid")
		if err := os.WriteFile(path, []byte(before), 0o600); err != nil {
			t.Fatal(err)
		}
		remove, err := writePIDFile(path)
		got, _ := os.ReadFile(path)
		if want := map[bool]string{true: ours, false: before}[replaced]; string(got) != want || (err == nil) != replaced {
			t.Errorf("a file with %q: got %q, %v, want %q", before, got, err, want)
		}
		if err == nil {
			remove()
			if _, err := os.Stat(path); err == nil {
				t.Error("the file was not removed")
			}
		}
	}
}
