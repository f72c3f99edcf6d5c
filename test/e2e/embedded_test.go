package e2e_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// quick starts the quick start on an address and in directories of its own.
func quick(t *testing.T) (a *instance.App, s instance.Setup) {
	t.Helper()
	a = instance.Setup{}.Write(t)
	a.Config = testenv.File(t, "examples/quickstart/magne.yaml")
	s.Env = []string{"MAGNE_CONTROL_SOCKET=" + a.Socket, "MAGNE_BROKER_EMBEDDED_LISTEN=" + a.Listen, "MAGNE_BROKER_EMBEDDED_DIR=" + a.Data()}
	a.Again(t, s)
	a.Healthy()
	return a, s
}

// TestEmbedded is the quick start of the README.
func TestEmbedded(t *testing.T) {
	t.Parallel()
	a, s := quick(t)
	instance.CommandIn(t, a.Dir, s.Env, nil, "publish", "-c", a.Config, "-n", "1000", "hello", "world").Want(t, 0)
	a.Settled("work", 1000)
	a.UntilNode("broker:embedded", "up", func(n *supervisor.Node) bool { return n.Kind == "broker" && n.State == "up" })
	var status struct {
		Dir       string
		Published int
		Blocked   string
		Queues    []struct{ Name string }
	}
	out := instance.CommandIn(t, a.Dir, s.Env, nil, "broker", "status", "-c", a.Config, "-o", "json").Want(t, 0).Stdout
	if err := json.Unmarshal([]byte(out), &status); err != nil {
		t.Fatal(err)
	}
	if status.Dir != a.Data() || status.Published < 1000 || status.Blocked != "" || len(status.Queues) != 2 {
		t.Errorf("broker status: got %+v", status)
	}
	a.Stop()
	instance.Command(t, nil, "broker", "fsck", a.Data()).Want(t, 0)
	instance.CommandIn(t, a.Dir, s.Env, nil, "publish", "-c", a.Config, "hello").Want(t, 3)
}

// The next start runs all confirmed, unfinished jobs, however the first instance ended. After a graceful
// shutdown, no job runs twice.
func TestEmbeddedRestart(t *testing.T) {
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		t.Run(sig.String(), func(t *testing.T) {
			t.Parallel()
			const published, slots = 500, 20
			e := instance.NewEndpoint(t)
			e.Hold()
			s := instance.Setup{Pools: instance.Hook("work", e.URL, fmt.Sprintf("slots: %d", slots))}
			a := instance.Start(t, s)
			instance.PublishNumbers(t, a, "hook", 0, published)
			e.HasBegun(t, slots)
			a.Signal(sig)
			if sig == syscall.SIGKILL {
				a.Wait()
				e.Release()
			} else {
				a.Says("draining")
				e.Release()
				if code := a.Wait(); code != 0 {
					t.Fatalf("exit code: got %d, want 0", code)
				}
			}
			before := len(e.DoneRuns())
			if before >= published {
				t.Fatalf("all tasks were done before the end: the test shows nothing")
			}
			a.Again(t, s)
			testenv.Eventually(t, "every task is done", func() (bool, any) {
				a.Running()
				n := len(e.DoneRuns())
				return n == published, n
			})
			if sig == syscall.SIGTERM {
				for key, n := range e.BegunRuns() {
					if n != 1 {
						t.Errorf("task %s: run %d times, want once", key, n)
					}
				}
			}
			a.Stop()
		})
	}
}

// While the directory is missing, the broker confirms no message that it could lose, and reports the problem.
// It recovers when the directory is back.
func TestDataDirectoryTakenAway(t *testing.T) {
	t.Parallel()
	a := instance.Start(t, instance.Setup{HTTP: true, Pools: "p: {tasks: {hello: {builtin: echo}}}"})
	a.Healthy()
	if err := os.Rename(a.Data(), a.Data()+".aside"); err != nil {
		t.Fatal(err)
	}
	a.Ready(503, "data directory deleted or replaced")
	instance.Contains(t, a.Look(1, "status"), "broker:embedded", "blocked", "data directory deleted or replaced")
	instance.Contains(t, a.Stderr.String(), "Put the directory back")
	if err := os.Rename(a.Data()+".aside", a.Data()); err != nil {
		t.Fatal(err)
	}
	a.Ready(200, "")
	instance.CommandIn(t, a.Dir, nil, nil, "publish", "-c", a.Config, "hello").Want(t, 0)
	a.Settled("p", 1)
	a.Stop()
}

// TestRunInAnotherDirectory: run needs no right to the directory that it is started in. The
// broker is that beside the configuration, for it as for every other command.
func TestRunInAnotherDirectory(t *testing.T) {
	t.Parallel()
	a := instance.Setup{Pools: "p: {tasks: {hello: {builtin: echo}}}"}.Write(t)
	text, err := os.ReadFile(a.Config)
	if err != nil {
		t.Fatal(err)
	}
	relative := strings.Replace(string(text), a.Data(), "./magne-data", 1)
	program := filepath.Join(a.Dir, "magne-actors") // where another user can reach it
	if err := errors.Join(os.WriteFile(a.Config, []byte(relative), 0o600), os.Mkdir(a.Data(), 0o700), os.Link(instance.Program(t), program)); err != nil {
		t.Fatal(err)
	}
	cmd := instance.Prepare("/", program, "run", "-c", a.Config)
	if os.Geteuid() == 0 {
		const nobody = 65534
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
		for _, file := range []string{a.Dir, a.Config, a.Data()} {
			if err := os.Chown(file, nobody, nobody); err != nil {
				t.Fatal(err)
			}
		}
	}
	a.Process = instance.Follow(t, cmd)
	a.Healthy()
	for _, want := range []string{`"data":"` + a.Data() + `"`, "the data directory is new", "(warning)"} {
		a.Says(want)
	}
	if r := instance.Command(t, nil, "queue", "list", "-c", a.Config).Want(t, 0); !strings.Contains(r.Stdout, "p ") {
		t.Errorf("queue list: got %s", r.Stdout)
	}
	a.Stop()
}

// Another process uses the address or the directory. The message says which one, and what to do.
func TestEmbeddedTaken(t *testing.T) {
	t.Parallel()
	s := instance.Setup{Pools: "p: {tasks: {hello: {builtin: echo}}}"}
	first := instance.Start(t, s)

	second := s.Write(t)
	env := []string{"MAGNE_BROKER_EMBEDDED_DIR=" + first.Data()}
	r := instance.CommandIn(t, second.Dir, env, nil, "run", "-c", second.Config).Want(t, 1)
	if want := fmt.Sprintf("process %d has this directory open", first.Cmd.Process.Pid); !strings.Contains(r.Stderr, want) {
		t.Errorf("stderr: %s, want %q", r.Stderr, want)
	}
	r = instance.Command(t, nil, "broker", "fsck", first.Data()).Want(t, 1)
	if want := fmt.Sprint(first.Cmd.Process.Pid); !strings.Contains(r.Stderr, want) {
		t.Errorf("fsck: stderr: %s, want %q", r.Stderr, want)
	}

	l, err := net.Listen("tcp", second.Listen)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	r = instance.CommandIn(t, second.Dir, nil, nil, "run", "-c", second.Config).Want(t, 1)
	for _, want := range []string{second.Listen, "broker.url", "broker.embedded.listen"} {
		if !strings.Contains(r.Stderr, want) {
			t.Errorf("stderr: %s, want %q", r.Stderr, want)
		}
	}
	if _, err := os.Lstat(second.Socket); err == nil {
		t.Error("the control socket is left behind")
	}
	first.Stop()
}

// A different broker that happens to listen on the address is not taken for the configured one.
func TestEmbeddedIsNotRabbitMQ(t *testing.T) {
	t.Parallel()
	_, rest, _ := strings.Cut(testenv.SharedNode(t).URL, "@")
	a := instance.Setup{Pools: "p: {tasks: {hello: {builtin: echo}}}"}.Write(t)
	env := []string{"MAGNE_BROKER_EMBEDDED_LISTEN=" + strings.TrimSuffix(rest, "/")}
	for _, args := range [][]string{{"publish", "-c", a.Config, "hello"}, {"queue", "list", "-c", a.Config}} {
		r := instance.CommandIn(t, a.Dir, env, nil, args...).Want(t, 3)
		if !strings.Contains(r.Stderr, `"RabbitMQ"`) || !strings.Contains(r.Stderr, "broker.url") {
			t.Errorf("%s: stderr: %s", args[0], r.Stderr)
		}
	}
}

// With configured users, the broker may listen on all interfaces, and refuses guest from outside.
func TestEmbeddedUsers(t *testing.T) {
	t.Parallel()
	hash := strings.TrimSpace(instance.Command(t, strings.NewReader("hunter2\n"), "broker", "hash-password").Want(t, 0).Stdout)
	a := instance.Setup{Pools: "p: {tasks: {hello: {builtin: echo}}}"}.Write(t)
	env := []string{"MAGNE_BROKER_EMBEDDED_LISTEN=" + strings.Replace(a.Listen, "127.0.0.1", "0.0.0.0", 1)}
	r := instance.CommandIn(t, a.Dir, env, nil, "run", "-c", a.Config).Want(t, 2)
	if !strings.Contains(r.Stderr, "hash-password") {
		t.Errorf("without users: stderr: %s", r.Stderr)
	}

	text, err := os.ReadFile(a.Config)
	if err != nil {
		t.Fatal(err)
	}
	text = []byte(strings.Replace(string(text), "embedded: {", "embedded: {users: {alice: '"+hash+"'}, ", 1))
	if err := os.WriteFile(a.Config, text, 0o600); err != nil {
		t.Fatal(err)
	}
	a.Again(t, instance.Setup{Env: env})
	a.Healthy()
	instance.CommandIn(t, a.Dir, env, nil, "publish", "-c", a.Config, "hello").Want(t, 0) // through the control socket
	asGuest := "amqp://guest:guest@" + a.Listen + "/"
	instance.CommandIn(t, t.TempDir(), nil, nil, "publish", "--url", asGuest, "--queue", "p", "hello").Want(t, 3)
	who := "MAGNE_BROKER_URL=amqp://alice:hunter2@" + a.Listen + "/"
	// On a busy machine, checking the password can exceed the handshake's 10 s. The broker caches the result for the next login.
	testenv.Eventually(t, "the login ends in time", func() (bool, any) {
		began := time.Now()
		r = instance.CommandIn(t, a.Dir, []string{who}, nil, "publish", "-c", a.Config, "hello")
		return r.Code != 3 || time.Since(began) < 10*time.Second, r
	})
	r.Want(t, 0)
	a.Settled("p", 2)
	for _, args := range []string{"queue list", "dlq list", "dlq groups p", "delayed list"} { // only the socket says where the broker is
		instance.CommandIn(t, t.TempDir(), nil, nil, append(strings.Fields(args), "--socket", a.Socket)...).Want(t, 0)
	}
	if strings.Contains(a.Stderr.String(), "hunter2") {
		t.Error("the password is in the log")
	}
	a.Stop()
}

// BenchmarkFirstTask is the time from the start of an instance until the first task is
// done, which was waiting.
func BenchmarkFirstTask(b *testing.B) {
	e := instance.NewEndpoint(b)
	done := make(chan struct{})
	e.Answer = func(http.ResponseWriter, *instance.Request) { done <- struct{}{} }
	s := instance.Setup{Pools: instance.Hook("work", e.URL, "")}
	a := instance.Start(b, s)
	a.Stop() // the queue is there
	for b.Loop() {
		b.StopTimer()
		alone := instance.StartBroker(b, "--dir", a.Data())
		instance.Command(b, nil, "publish", "--url", alone.URL, "--queue", "work", "hook").Want(b, 0)
		alone.Stop()
		b.StartTimer()
		a.Again(b, s)
		<-done
		b.StopTimer()
		a.Healthy()
		a.Stop()
		b.StartTimer()
	}
}

// TestEmbeddedTLS: publish trusts the very certificate that the configuration
// names, and others must know its authority.
func TestEmbeddedTLS(t *testing.T) {
	t.Parallel()
	a := instance.Setup{Pools: "p: {tasks: {hello: {builtin: echo}}}"}.Write(t)
	cert, key := filepath.Join(a.Dir, "cert.pem"), filepath.Join(a.Dir, "key.pem")
	selfSigned(t, cert, key)
	env := []string{"MAGNE_BROKER_EMBEDDED_TLS_CERT_FILE=" + cert, "MAGNE_BROKER_EMBEDDED_TLS_KEY_FILE=" + key}
	a.Again(t, instance.Setup{Env: env})
	a.Healthy()
	instance.CommandIn(t, a.Dir, env, nil, "publish", "-c", a.Config, "hello").Want(t, 0)
	a.Settled("p", 1)
	instance.Command(t, nil, "publish", "--url", "amqps://guest:guest@"+a.Listen+"/", "--queue", "p", "hello").Want(t, 3)
	instance.Command(t, nil, "queue", "list", "--url", "amqps://guest:guest@localhost"+a.Listen[strings.LastIndexByte(a.Listen, ':'):]+"/?cacertfile="+cert, "p").Want(t, 0)
	instance.Command(t, nil, "queue", "list", "--url", "amqp://guest:guest@"+a.Listen+"/", "p").Want(t, 3)
	a.Stop()
}

// selfSigned writes a certificate for localhost and its key.
func selfSigned(t *testing.T, certFile, keyFile string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), DNSNames: []string{"localhost"}, NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	for file, block := range map[string]*pem.Block{certFile: {Type: "CERTIFICATE", Bytes: der}, keyFile: {Type: "PRIVATE KEY", Bytes: private}} {
		if err := os.WriteFile(file, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
