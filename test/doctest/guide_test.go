package doctest

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// Messages and comments of the program and the SDKs name pages of the manual.
func TestPagesNamedInSourceExist(t *testing.T) {
	page := regexp.MustCompile(`\b(docs/[\w/-]+\.(?:md|yaml))(?:#([\w-]+))?`)
	source := regexp.MustCompile(`\.(go|py|js|mjs|ts|sh|html|json|ya?ml|service)$`)
	skipped := regexp.MustCompile(`(^|/)(\.[^/]+|node_modules|testdata)$|^(dist|test/surface)$`)
	seen := 0
	err := filepath.WalkDir(".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && skipped.MatchString(file):
			return fs.SkipDir
		case !entry.Type().IsRegular() || !source.MatchString(file):
			return nil
		}
		for _, m := range page.FindAllStringSubmatch(read(t, file), -1) {
			seen++
			if !isFile(m[1]) || m[2] != "" && !anchors(read(t, m[1]))[m[2]] {
				t.Errorf("%s names %s, which does not exist", file, m[0])
			}
		}
		return nil
	})
	if err != nil || seen < 50 {
		t.Errorf("got %d names of pages and the error %v, want at least 50 names", seen, err)
	}
}

// language says how the files of a sample in one language are run.
type language struct {
	name    string
	worker  string   // the file that has the tasks
	program string   // the argument of `magne-actors run`
	config  string   // used instead of program, if the sample has this file
	app     []string // the command of the application; the last word is its file
}

var languages = []language{
	{"python", "tasks.py", "tasks:worker", "magne.yaml", []string{"python3", "app.py"}},
	{"node", "worker.ts", "worker.ts", "magne.node.yaml", []string{"node", "--import", "tsx", "app.ts"}},
}

// TestGuideSamples checks the types of the TypeScript in examples/guide, and runs each folder in each
// of its languages. examples/guide/README.md describes the files.
func TestGuideSamples(t *testing.T) {
	testenv.Integration(t)
	needWorkerPrograms(t)
	testenv.Program(t, "npm")
	guide := installSamples(t)
	folders, err := os.ReadDir("examples/guide")
	if err != nil {
		t.Fatal(err)
	}
	for _, folder := range folders {
		if !folder.IsDir() || folder.Name() == "node_modules" {
			continue
		}
		source := filepath.Join("examples/guide", folder.Name())
		found := false
		for _, l := range languages {
			if !isFile(filepath.Join(source, l.worker)) {
				continue
			}
			found = true
			t.Run(folder.Name()+"/"+l.name, func(t *testing.T) {
				t.Parallel()
				dir := filepath.Join(guide, folder.Name()+"."+l.name) // Node.js finds node_modules in the parent folder
				testenv.Eventually(t, "the job store replies to record_queued in time", func() bool {
					if err := errors.Join(os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(source))); err != nil {
						t.Fatal(err)
					}
					return runSample(t, dir, l, "/usr/bin:"+os.Getenv("PATH")) // /usr/bin has the python3 that can import Debian's pika
				})
			})
		}
		if !found {
			t.Errorf("%s has neither tasks.py nor worker.ts, so no test runs it", source)
		}
	}
}

func TestNodeGuideRunsWithoutTsx(t *testing.T) {
	testenv.Integration(t)
	testenv.Program(t, "npm")
	// The guide's test needs `await using`, which Node.js has since version 24.
	if exec.CommandContext(t.Context(), testenv.Program(t, "node"), "-e", "{ using x: null = null }").Run() != nil {
		t.Skip("this Node.js is too old: `make test-sdk-newest` runs it")
	}
	guide := installSamples(t)
	dir := filepath.Join(guide, "node")
	check := filepath.Join(dir, "check.sh")
	native := strings.ReplaceAll(read(t, check), "--import tsx ", "")
	if err := errors.Join(os.RemoveAll(filepath.Join(guide, "node_modules/tsx")), os.WriteFile(check, []byte(native), 0o600)); err != nil {
		t.Fatal(err)
	}
	if !runSample(t, dir, language{"node", "worker.ts", "worker.ts", "magne.node.yaml", []string{"node", "app.ts"}}, os.Getenv("PATH")) {
		t.Error("the sample's output was not compared")
	}
}

// installSamples copies examples/guide, installs the packages of examples/typescript in the copy, and
// checks its types. It returns the copy.
func installSamples(t *testing.T) string {
	t.Helper()
	const script = `
mkdir "$1/sdk" "$1/examples"
cp -R sdk/node "$1/sdk"
cp -R examples/guide "$1/examples"
cp examples/typescript/{.npmrc,package.json,package-lock.json,tsconfig.json} "$1/examples/guide"
cd "$1/examples/guide"
npm install --prefer-offline --no-audit --no-fund --ignore-scripts
node_modules/.bin/tsc`
	root := t.TempDir()
	if out, err := exec.CommandContext(t.Context(), "bash", "-ec", script, "bash", root).CombinedOutput(); err != nil {
		t.Fatalf("install the samples and check their types: %v\n%s", err, out)
	}
	return filepath.Join(root, "examples/guide")
}

// runSample starts the workers, runs the application and check.sh, and compares what these print with output.txt.
// It returns false instead if a sender warns that it has stopped waiting for a job's record, which it does after 2 s.
func runSample(t *testing.T, dir string, l language, path string) (compared bool) {
	t.Helper()
	w := newEmbeddedWorld(t)
	env := append(w.env(), "PATH="+bin+":"+path, "PYTHONPATH="+testenv.File(t, "sdk/python"), "PYTHONDONTWRITEBYTECODE=1")
	env = append(env, "MAGNE_CONTROL_WEB_LISTEN="+instance.FreeAddress(t)) // samples that start together would choose the same port
	command := func(ctx context.Context, words ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, "env", words...) // env looks the program up in the PATH above
		cmd.Dir = dir
		cmd.Env = env
		return cmd
	}
	run := []string{"magne-actors", "run"}
	if isFile(filepath.Join(dir, l.config)) {
		if err := os.Rename(filepath.Join(dir, l.config), filepath.Join(dir, "magne.yaml")); err != nil {
			t.Fatal(err)
		}
	} else {
		_ = os.Remove(filepath.Join(dir, "magne.yaml")) // that of the other language, if there is one
		run = append(run, l.program)
	}
	service := instance.Follow(t, command(context.WithoutCancel(t.Context()), run...))
	service.Says("consuming")
	testenv.Eventually(t, "all pools are up", func() (bool, any) {
		out, err := command(t.Context(), "magne-actors", "tree").CombinedOutput()
		return err == nil, string(out)
	})

	var got, stderr strings.Builder
	step := func(words ...string) {
		ctx, cancel := context.WithTimeout(t.Context(), testenv.Timeout)
		defer cancel()
		cmd := command(ctx, words...)
		cmd.Stdout = &got
		cmd.Stderr = &stderr
		cmd.WaitDelay = time.Second // a child of check.sh may keep the output open
		if err := cmd.Run(); err != nil {
			t.Fatalf("%v: %v\n%s%s\nthe instance's log:\n%s", words, err, &got, &stderr, service.Stderr.Tail())
		}
	}
	if isFile(filepath.Join(dir, l.app[len(l.app)-1])) {
		step(append([]string{"MAGNE_BROKER_URL=" + w.url}, l.app...)...)
	}
	if isFile(filepath.Join(dir, "check.sh")) {
		step("bash", "-euo", "pipefail", "check.sh", l.name)
	}
	service.Stop()
	if strings.Contains(stderr.String(), "jobs may have no record until they start") {
		t.Log(&stderr)
		return false
	}
	want := read(t, filepath.Join(dir, "output.txt"))
	if diff := cmp.Diff(want, got.String()); diff != "" || want == "" {
		t.Errorf("want output.txt, which may not be empty (-output.txt +printed):\n%s\nthe instance's log:\n%s", diff, service.Stderr.Tail())
	}
	return true
}
