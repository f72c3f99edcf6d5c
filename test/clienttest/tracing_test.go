package clienttest_test

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// The pool python retries its task, which then sends a child job. The next step of the chain kills its
// Node.js worker once, and then sends jobs in every way. Go's job and its follow-up go through the outbox.
const wantTrace = `GET /order
  send python, flaky
    process python, flaky, done
      process node, crash, done
        node work
          send builtin, batch
            process builtin, batch, done
          send builtin, batch
            process builtin, batch, done
          send builtin, called
            process builtin, called, done
          send builtin, first
            process builtin, first, done
              process builtin, second, done
          send builtin, hook
            process builtin, hook, done
          send go, insert
            process go, insert, done
              go work
                send node, last
                  process node, last, done
                    baggage of ada
          send missing, unroutable, not_sent
      process node, crash, retry, worker_lost
      process oneshot, child, done
      python work
    process python, flaky, retry, ValueError
`

const tracedPools = `python:
  mode: process
  workers: 1
  retry: {initial: 10ms}
  process: {command: [%q, -B, -m, magne_actors, app], env_inherit: [PYTHONPATH]}
node:
  mode: process
  workers: 1
  retry: {initial: 10ms}
  process: {command: [node, %q], env_inherit: [PATH, NODE_PATH, SDK, BROKER, POSTGRES]}
go:
  mode: process
  workers: 1
  process: {command: [%q, %s], env_inherit: [POSTGRES]}
oneshot:
  mode: oneshot
  process: {command: [sh, -c, "env >oneshot.env; echo logged by oneshot"]}
builtin:
  tasks: {hook: {http: {url: %q}}, called: {builtin: echo}, batch: {builtin: echo}, first: {builtin: echo}, second: {builtin: echo}}
`

const collectorSecret = "s3cr3t"

// otlp returns the variables that export to endpoint without delay. They override those of the machine.
func otlp(endpoint, protocol, headers string) []string {
	return []string{
		"OTEL_EXPORTER_OTLP_ENDPOINT=" + endpoint, "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=" + endpoint,
		"OTEL_EXPORTER_OTLP_PROTOCOL=" + protocol, "OTEL_EXPORTER_OTLP_HEADERS=" + headers, "OTEL_BSP_SCHEDULE_DELAY=20", "no_proxy=127.0.0.1",
	}
}

// TestTracing follows one trace through workers in Python, Node.js and Go, which use the official
// OpenTelemetry SDKs.
func TestTracing(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	interpreter, dir := testenv.Conda(t, "python-new", "python3"), testenv.File(t, "test/clienttest/testdata/tracing")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	c, postgres, broker, hooks := newCollector(t, "http/protobuf"), postgresWithOutbox(t), serveEmbedded(t), make(chan string, 10)
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { hooks <- r.Header.Get("Traceparent") }))
	t.Cleanup(hook.Close)
	env := []string{
		"PYTHONPATH=" + testenv.File(t, "sdk/python") + ":" + dir, "SDK=" + testenv.File(t, "sdk/node"), "NODE_PATH=" + npmInstall(t, dir),
		"BROKER=" + broker, "POSTGRES=" + postgres,
	}
	a := instance.Start(t, instance.Setup{
		URL: broker, Env: append(otlp(c.URL, "http/protobuf", "authorization="+collectorSecret), env...),
		Top:   fmt.Sprintf("tracing: true\noutboxes: {app: {url: %q}}", postgres),
		Pools: fmt.Sprintf(tracedPools, interpreter, filepath.Join(dir, "worker.js"), self, tracedWorkerArg, hook.URL),
	})
	succeed(t, dir, append(otlp(c.URL, "http/protobuf", ""), env...), interpreter, "-B", "app.py")
	testenv.Eventually(t, "the collector has this trace:\n"+wantTrace, func() (bool, any) {
		got := c.tree()
		return got == wantTrace, "\n" + got
	})
	a.Stop()
	if got := c.tree(); got != wantTrace {
		t.Errorf("after the shutdown, got the spans\n%s\nwant\n%s", got, wantTrace)
	}

	instance.Contains(t, <-hooks, c.traceparent("process builtin, hook, done"))
	instance.Contains(t, fileText(t, a.Dir, "flushed"), "node work", "baggage of ada")
	variables := fileText(t, a.Dir, "oneshot.env")
	instance.Contains(t, variables, "TRACEPARENT="+c.traceparent("process oneshot, child, done"), "OTEL_EXPORTER_OTLP_ENDPOINT="+c.URL)
	if strings.Contains(variables, collectorSecret) || !c.sawAuthorization(collectorSecret) {
		t.Errorf("only the instance must have OTEL_EXPORTER_OTLP_HEADERS, but it has not sent them, or a worker has them:\n%s", variables)
	}
	traceID := strings.Split(c.traceparent("GET /order"), "-")[1]
	for _, text := range []string{"logged by python", "logged by node", "logged by go", "logged by oneshot", "the first attempt fails"} {
		instance.Contains(t, lineWith(a.Stderr.String(), text), text, `"trace_id":"`+traceID+`"`)
	}
}

// TestTracingOverGRPCWithReplicas checks that the spans of all replicas arrive, with the credentials.
func TestTracingOverGRPCWithReplicas(t *testing.T) {
	t.Parallel()
	c := newCollector(t, "grpc")
	a := instance.Start(t, instance.Setup{
		Top: "tracing: true\nprocesses: 2", Env: otlp(c.URL, "grpc", "authorization="+collectorSecret),
		Pools: "p: {tasks: {echo: {builtin: echo}}}\n",
	})
	const jobs = 50
	instance.PublishNumbers(t, a, "echo", 0, jobs)
	for _, router := range []string{"router:p@1", "router:p@2"} {
		a.UntilNode(router, "has run jobs", func(n *supervisor.Node) bool { return instance.Number(n.Settled) > 0 })
	}
	testenv.Eventually(t, "the collector has a span for each job", func() (bool, any) {
		got := c.tree()
		return strings.Count(got, "process p, echo, done") == jobs, got
	})
	a.Stop()
	if !c.sawAuthorization(collectorSecret) || c.sawAuthorization("") {
		t.Error("got an export without OTEL_EXPORTER_OTLP_HEADERS")
	}
}

// TestBrokenCollector checks that tasks finish and the instance stops when spans cannot be exported,
// and that the log does not show the credentials in a malformed variable.
func TestBrokenCollector(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0") // the kernel accepts connections, and nobody reads them
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = silent.Close() })
	malformed := strings.ReplaceAll("SECRET,Bearer SECRET==,a=SECRET%zz,b=SECRET%0Ax", "SECRET", collectorSecret)
	const hour = "3600000" // with this timeout, a task or a shutdown that waited for an export would fail the test
	for _, c := range []struct{ name, address, protocol, headers, timeout, warning string }{
		{"unreachable", instance.FreeAddress(t), "http/protobuf", "authorization=" + collectorSecret, "100", "spans are not exported"},
		{"hangs", silent.Addr().String(), "http/protobuf", "authorization=" + collectorSecret, hour, "the last spans were not exported"},
		{"malformed headers", silent.Addr().String(), "http/protobuf", malformed, hour, "variable is invalid"},
		{"hangs with gRPC and malformed headers", silent.Addr().String(), "grpc", malformed, hour, "variable is invalid"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			env := append(otlp("http://"+c.address, c.protocol, c.headers), "OTEL_EXPORTER_OTLP_TIMEOUT="+c.timeout, "OTEL_BSP_EXPORT_TIMEOUT="+c.timeout,
				"OTEL_BSP_MAX_QUEUE_SIZE=4", "OTEL_BSP_MAX_EXPORT_BATCH_SIZE=2")
			a := instance.Start(t, instance.Setup{Top: "tracing: true", Env: env, Pools: "p: {watermarks: {high: 50}, tasks: {echo: {builtin: echo}}}\n"})
			instance.PublishNumbers(t, a, "echo", 0, 50)
			a.Settled("p", 50)
			if c.timeout != hour {
				a.Says(c.warning)
			}
			a.Stop()
			instance.Contains(t, a.Stderr.String(), c.warning)
			if line := lineWith(a.Stdout.String()+a.Stderr.String(), collectorSecret); line != "" {
				t.Errorf("the log shows the secret: %s", line)
			}
		})
	}
}

// lineWith returns the first line of log that contains text, or "".
func lineWith(log, text string) string {
	for line := range strings.Lines(log) {
		if strings.Contains(line, text) {
			return line
		}
	}
	return ""
}

func fileText(t *testing.T, dir, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
