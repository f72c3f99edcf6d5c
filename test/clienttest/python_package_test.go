package clienttest_test

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestPythonPackage builds and installs the wheel. It then type-checks and runs the example
// applications outside the checkout.
func TestPythonPackage(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	for to, from := range map[string]string{"fastapi": "examples/fastapi", "django": "examples/django", "pyright": "test/clienttest/testdata/pyright"} {
		if err := os.CopyFS(filepath.Join(dir, to), os.DirFS(testenv.File(t, from))); err != nil {
			t.Fatal(err)
		}
	}
	env := installWheel(t, dir)
	t.Run("types", func(t *testing.T) { checkPythonTypes(t, dir, env) })
	t.Run("fastapi", func(t *testing.T) {
		runIn(t, filepath.Join(dir, "fastapi"), env, filepath.Join(dir, "venv/bin/python3"), "-m", "unittest")
		const request = `{"account": "7d444840-9dc0-11d1-b245-5ffdce74fad2", "since": "2030-01-01", "days": 31, "rate": "0.10"}`
		app, do := startPythonExample(t, filepath.Join(dir, "fastapi"), env, "application/json")
		start := func(body string) string {
			return "/exports/" + instance.Decode[map[string]string](t, do("POST", "/exports", body))["id"]
		}
		shows := func(path, want string) {
			testenv.Eventually(t, "the status has "+want, func() (bool, any) {
				status := do("GET", path, "")
				return strings.Contains(status, want), status
			})
		}
		short, long := start(request), start(strings.Replace(request, "31", "99999", 1))
		shows(long, ` of 99999"`)
		do("DELETE", long, "")
		shows(long, `"state":"cancelled"`)
		shows(short, `"result":{"until":"2030-02-01","total":"3.10"}`)
		app.Says("mail to 7d444840: 3.10 until February 2030")
	})
	t.Run("django", func(t *testing.T) {
		app, do := startPythonExample(t, filepath.Join(dir, "django"), env, "application/x-www-form-urlencoded")
		instance.Contains(t, do("POST", "/signup", "name=ada&email=ada@example.com"), `{"job": "`)
		app.Says("Subject: Welcome, ada")
	})
}

// installWheel installs the SDK into the virtual environment dir/venv, and returns the variables
// that put this environment and the program on the PATH.
func installWheel(t *testing.T, dir string) []string {
	t.Helper()
	base, source := testenv.Conda(t, "python-new", "python3"), filepath.Join(dir, "source")
	if err := os.CopyFS(source, os.DirFS(testenv.File(t, "sdk/python"))); err != nil { // pip writes to the source directory
		t.Fatal(err)
	}
	runIn(t, dir, nil, base, "-m", "venv", "--without-pip", "--system-site-packages", "venv")
	runIn(t, dir, nil, filepath.Join(dir, "venv/bin/python3"), "-m", "pip", "install", "--no-index", "--no-deps", "--no-build-isolation", "--no-cache-dir", source)
	licences, _ := filepath.Glob(filepath.Join(dir, "venv/lib/*/site-packages/magne_actors-*.dist-info/licenses/LICENSE"))
	if len(licences) != 1 {
		t.Fatalf("got the licence files %v, want one", licences)
	}
	if !bytes.Equal(contentOf(t, licences[0]), contentOf(t, testenv.File(t, "LICENSE"))) {
		t.Error("sdk/python/LICENSE differs from LICENSE")
	}
	instance.Contains(t, string(contentOf(t, filepath.Join(licences[0], "../../METADATA"))), "Apache", "# magne-actors for Python")
	if err := os.Symlink(instance.Program(t), filepath.Join(dir, "venv/bin/magne-actors")); err != nil {
		t.Fatal(err)
	}
	return []string{"PATH=" + filepath.Join(dir, "venv/bin") + ":" + os.Getenv("PATH"), "PYTHONPATH=", "MYPYPATH="}
}

// checkPythonTypes expects no error in the examples, and exactly the marked errors in typed_calls.py.
func checkPythonTypes(t *testing.T, dir string, env []string) {
	t.Helper()
	calls := contentOf(t, "testdata/typed_calls.py.txt")
	if err := os.WriteFile(filepath.Join(dir, "pyright/typed_calls.py"), calls, 0o600); err != nil {
		t.Fatal(err)
	}
	var want []string
	for i, line := range strings.Split(string(calls), "\n") {
		if strings.HasSuffix(line, "  # wrong") {
			want = append(want, "typed_calls.py:"+strconv.Itoa(i+1))
		}
	}
	interpreter := filepath.Join(dir, "venv/bin/python3")
	runIn(t, filepath.Join(dir, "pyright"), nil, testenv.Program(t, "npm"), "ci", "--no-audit", "--no-fund", "--ignore-scripts")
	for name, args := range map[string][]string{
		// One run for all files, because mypy spends most of its time on the libraries.
		"mypy":    {interpreter, "-m", "mypy", "--strict", "--config-file=../django/mypy.ini", "--cache-dir=" + os.DevNull, "typed_calls.py", "../fastapi", "../django"},
		"pyright": {testenv.Program(t, "node"), "node_modules/pyright/index.js", "--pythonpath", interpreter, "typed_calls.py"},
	} {
		out, _ := outputIn(t, filepath.Join(dir, "pyright"), env, args...) // the errors make it fail
		var got []string
		for _, match := range regexp.MustCompile(`(\w+\.py:\d+)(?::|:\d+ -) error`).FindAllStringSubmatch(out, -1) {
			got = append(got, match[1])
		}
		if diff := cmp.Diff(want, slices.Compact(got)); diff != "" {
			t.Errorf("%s reports other errors (-want +got):\n%s\n%s", name, diff, out)
		}
	}
}

// startPythonExample runs an example's run.sh until the test ends, and returns a function that sends a request to its web server.
func startPythonExample(t *testing.T, dir string, env []string, contentType string) (*instance.Process, func(method, path, body string) string) {
	t.Helper()
	address := instance.FreeAddress(t)
	_, port, _ := net.SplitHostPort(address)
	cmd := instance.Prepare(dir, "./run.sh")
	cmd.Env = instance.Environment(append([]string{"PORT=" + port, "LISTEN=" + instance.FreeAddress(t), "MAGNE_CONTROL_WEB_LISTEN=" + instance.FreeAddress(t)}, env...)...)
	app := instance.Follow(t, cmd)
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // the script stops the programs that it has started
		if code := app.Wait(); code != 0 {
			t.Errorf("run.sh: got exit status %d, want 0", code)
		}
	})
	testenv.Eventually(t, "the web server listens", func() (bool, any) {
		app.Running()
		c, err := net.Dial("tcp", address)
		return err == nil && c.Close() == nil, err
	})
	return app, func(method, path, body string) string {
		request, err := http.NewRequestWithContext(t.Context(), method, "http://"+address+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Content-Type", contentType)
		response, err := (&http.Client{Timeout: testenv.Timeout}).Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
}

func contentOf(t *testing.T, file string) []byte {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// runIn runs a command that must succeed.
func runIn(t *testing.T, dir string, env []string, args ...string) {
	t.Helper()
	if out, err := outputIn(t, dir, env, args...); err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
}

func outputIn(t *testing.T, dir string, env []string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), 9*testenv.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Env = dir, instance.Environment(env...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}
