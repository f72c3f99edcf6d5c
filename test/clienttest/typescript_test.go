package clienttest_test

import (
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestTypeScript installs the npm package into a copy of examples/typescript. It checks the types of the
// example, of testdata/types.ts and of the app that `init --typescript` writes, and runs both programs.
func TestTypeScript(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	testenv.Program(t, "npm")
	root := t.TempDir()
	for _, dir := range []string{"sdk/node", "sdk/node/worker", "examples/typescript"} {
		copyFiles(t, testenv.File(t, dir), filepath.Join(root, dir))
	}
	example := filepath.Join(root, "examples/typescript")

	// The app of init gets its own archive of the package, and finds tsx and the types in the example.
	instance.CommandIn(t, example, nil, nil, "init", "--typescript", "starter").Want(t, 0)
	starter := filepath.Join(example, "starter")
	succeed(t, starter, nil, "sh", "-c", "mkdir node_modules && tar -xzf magne-actors-*.tgz && mv package node_modules/magne-actors")
	succeed(t, example, nil, "npm", "install", "--prefer-offline", "--no-audit", "--no-fund", "--ignore-scripts")
	succeed(t, ".", nil, "cp", "testdata/types.ts", "testdata/zod_values.cjs", example)
	succeed(t, example, nil, "node", "zod_values.cjs")
	succeed(t, example, nil, "node_modules/.bin/tsc", "--strict")

	t.Run("example", func(t *testing.T) { runExpressExample(t, example) })
	t.Run("init", func(t *testing.T) {
		env := []string{"MAGNE_BROKER_URL=" + serveEmbedded(t), "MAGNE_STORE_URL=sqlite:jobs.db", "MAGNE_POOLS_WORK_WORKERS=1"}
		p := instance.Spawn(t, starter, env, nil, "run")
		awaitOutput(t, p, `"msg":"consuming"`)
		instance.CommandIn(t, starter, env, nil, "publish", "hello", "world").Want(t, 0)
		awaitOutput(t, p, "hello, world")
	})
}

func runExpressExample(t *testing.T, dir string) {
	address := instance.FreeAddress(t)
	_, port, _ := net.SplitHostPort(address)
	cmd := instance.Prepare(dir, "./run.sh")
	cmd.Env = append(cmd.Env, "PORT="+port, "MAGNE_BROKER_URL="+serveEmbedded(t), "MAGNE_STORE_URL=sqlite:"+filepath.Join(t.TempDir(), "jobs.db"),
		"PATH="+filepath.Dir(instance.Program(t))+":"+os.Getenv("PATH"))
	p := instance.Follow(t, cmd)
	t.Cleanup(func() { // before Follow kills the script, which would leave its children running
		_ = p.Cmd.Process.Signal(syscall.SIGTERM)
		p.Wait()
		if !strings.Contains(p.Stderr.String(), "worker process ended") {
			t.Error("the worker has not shut down gracefully")
		}
	})
	awaitOutput(t, p, "listening on")
	awaitOutput(t, p, `"msg":"consuming"`)

	const account = "0b0e3c1e-5f0a-4c56-9d52-7a3f1c2b4d6e"
	post(t, "http://"+address+"/reminders", `{"at": "2001-01-01T09:00:00Z", "users": ["ada@example.com"]}`, http.StatusAccepted)
	awaitOutput(t, p, "mail to ada@example.com")
	post(t, "http://"+address+"/exports", `{"account": "none"}`, http.StatusBadRequest)
	export := instance.Decode[struct{ ID string }](t, post(t, "http://"+address+"/exports", `{"account": "`+account+`", "since": "2024-05-01"}`, http.StatusAccepted))
	for _, want := range []string{`"message":"page `, `"result":{"url":"/files/2024/`} {
		testenv.Eventually(t, "the export's status has "+want, func() (bool, any) {
			status := request(t, http.MethodGet, "http://"+address+"/exports/"+export.ID, "", http.StatusOK)
			return strings.Contains(status, want), status
		})
	}
	awaitOutput(t, p, "export for request r-17")
	awaitOutput(t, p, "mail to "+account)
}

// copyFiles copies the files of a directory into a new one. It leaves out subdirectories such as node_modules.
func copyFiles(t *testing.T, from, to string) {
	t.Helper()
	if err := os.MkdirAll(to, 0o755); err != nil {
		t.Fatal(err)
	}
	succeed(t, from, nil, "find", ".", "-maxdepth", "1", "-type", "f", "-exec", "cp", "-p", "{}", to, ";")
}

// awaitOutput blocks until the process has printed text.
func awaitOutput(t *testing.T, p *instance.Process, text string) {
	t.Helper()
	testenv.Eventually(t, "the program prints "+text, func() bool {
		p.Running()
		return strings.Contains(p.Stdout.String()+p.Stderr.String(), text)
	})
}

// post sends JSON and returns the response's body.
func post(t *testing.T, url, body string, want int) string {
	t.Helper()
	return request(t, http.MethodPost, url, body, want)
}

func request(t *testing.T, method, url, body string, want int) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header = http.Header{"Content-Type": {"application/json"}, "X-Request-Id": {"r-17"}}
	req.Close = true
	resp, err := (&http.Client{Timeout: testenv.Timeout}).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != want {
		t.Fatalf("%s %s: got %d, %s and %v, want %d", method, url, resp.StatusCode, text, err, want)
	}
	return string(text)
}
