package process_test

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/magne-actors/magne-actors/internal/mwp"
)

// play runs this process as a worker, which behaves or misbehaves according to its role.
func play(role string) error {
	if role == "Go SDK" {
		return serveWithSDK()
	}
	w := &badWorker{faults: faults(), in: os.NewFile(mwp.FdIn, "in"), out: os.NewFile(mwp.FdOut, "out")}
	defer runtime.KeepAlive(w) // otherwise the garbage collector closes the pipes of a worker that hangs
	w.w = mwp.NewWriter(w.out, mwp.Limits{})
	hello := mwp.Frame{
		Type: mwp.Hello, Proto: mwp.Proto, Concurrency: 1, Tasks: []string{"ok", "hang"},
		Caps: []string{mwp.CapCancel, mwp.CapBeat}, SDK: "test/1", PID: os.Getpid(),
	}
	switch role {
	case "worker":
	case "first has heartbeats": // so the watchdog does not apply to its successor
		if os.Getenv("MAGNE_GEN") != "1" {
			hello.Caps = []string{mwp.CapCancel}
		}
	case "several":
		hello.Concurrency = 3
	case "no hello":
		w.say(mwp.Frame{Type: mwp.Step, Message: "loading the model"})
		hang()
	case "too old":
		hello.Proto = 99
	case "knows nothing":
		hello.Tasks = []string{"else"}
	case "talks too early":
		w.say(mwp.Frame{Type: mwp.Log, Message: "good morning"})
		hang()
	case "dies at import":
		w.say(mwp.Frame{Type: mwp.Step, Message: "import"})
		fmt.Fprintln(os.Stderr, "ImportError: smtplib2")
		syscall.Exit(1) // os.Exit would print an extra line with -cover
	case "dies after hello":
		w.say(hello)
		os.Exit(3)
	case "deaf", "deaf with several": // it stops reading its pipe
		if role != "deaf" {
			hello.Concurrency = 3
		}
		w.say(hello)
		hang()
	case "early bye":
		w.say(hello)
		w.say(mwp.Frame{Type: mwp.Bye, Reason: "memory"})
		return w.serve()
	case "drains for ever":
		signal.Ignore(syscall.SIGTERM)
		w.stubborn = true
	default:
		return fmt.Errorf("no role %q", role)
	}
	w.say(hello)
	return w.serve()
}

// badWorker violates the protocol in the way that each task's name describes.
type badWorker struct {
	in, out  *os.File
	w        *mwp.Writer
	stubborn bool
	faults   map[string]func(*badWorker, mwp.Frame)
}

func (w *badWorker) say(f mwp.Frame) {
	if err := w.w.Write(&f); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
}

// reportHang tells the test that the task has finished its preparations, such as ignoring SIGTERM.
func (w *badWorker) reportHang(id uint64) {
	w.say(mwp.Frame{Type: mwp.Progress, ID: id, Message: "about to hang"})
}

func (w *badWorker) serve() error {
	r := mwp.NewReader(w.in, mwp.Limits{})
	for {
		f, err := r.Next()
		if err != nil {
			return nil // the end
		}
		switch f.Type {
		case mwp.Ping:
			w.say(mwp.Frame{Type: mwp.Pong, N: f.N})
		case mwp.Drain:
			if !w.stubborn {
				return nil
			}
		case mwp.Task:
			w.run(f)
		}
	}
}

func (w *badWorker) run(f mwp.Frame) {
	var body struct{ Args []json.RawMessage }
	if err := json.Unmarshal(f.Body, &body); err != nil {
		panic(err)
	}
	ok := mwp.Frame{Type: mwp.OK, ID: f.ID}
	if bad := w.faults[f.Name]; bad != nil {
		bad(w, ok)
		return
	}
	switch f.Name {
	case "sleep":
		var ms int
		_ = json.Unmarshal(body.Args[0], &ms)
		<-time.After(time.Duration(ms) * time.Millisecond)
	case "held": // see rig.hold
		var file string
		_ = json.Unmarshal(body.Args[0], &file)
		for _, err := os.Stat(file); err == nil; _, err = os.Stat(file) {
			<-time.After(10 * time.Millisecond)
		}
		<-time.After(200 * time.Millisecond)
	case "env":
		w.say(mwp.Frame{Type: mwp.Error, ID: f.ID, Message: strings.Join(os.Environ(), "\n")})
		return
	case "frame":
		w.say(mwp.Frame{Type: mwp.Error, ID: f.ID, Kind: "frame", Message: fmt.Sprintf("%s %s %s attempt %d %v %q", f.Name, f.ContentType, f.Body, f.Attempt, f.Deadline > 0, f.Header)})
		return
	case "progress":
		for i := range 1000 {
			w.say(mwp.Frame{Type: mwp.Progress, ID: f.ID, Percent: float64(i) / 10, Message: "page"})
		}
	case "logs":
		w.say(mwp.Frame{Type: mwp.Log, ID: f.ID, Level: "warning", Message: "the password is hunter22", Fields: []byte(`{"page":4}`)})
		fmt.Println(`{"level":"error","msg":"json line","n":1}`)
	case "print":
		for i := range 1000 {
			fmt.Println("line", i)
			fmt.Fprintln(os.Stderr, "line", i)
		}
	case "future":
		w.say(mwp.Frame{Type: "metrics", Body: []byte("of a later version")})
	case "bye":
		w.say(mwp.Frame{Type: mwp.Bye, Reason: "memory"})
	case "grow":
		grow()
	}
	w.say(ok)
}

var ballast []byte

func grow() {
	ballast = slices.Grow(ballast, 200<<20)[:200<<20]
	for i := 0; i < len(ballast); i += 4096 {
		ballast[i] = 1
	}
}

// hang never returns. Without cgo, Go would report an empty select as a deadlock and exit.
func hang() {
	<-time.After(math.MaxInt64)
}

// faults maps task names to ways of misbehaving.
func faults() map[string]func(w *badWorker, ok mwp.Frame) {
	raw := func(text string) func(*badWorker, mwp.Frame) {
		return func(w *badWorker, _ mwp.Frame) {
			_, _ = w.out.WriteString(text)
			hang()
		}
	}
	return map[string]func(*badWorker, mwp.Frame){
		"garbage":  raw("\x00\xff what is this\n"),
		"not JSON": raw("Traceback (most recent call last):\n"),
		"long header": func(w *badWorker, ok mwp.Frame) {
			raw(`{"t":"ok","x":"`+strings.Repeat("x", 10<<20))(w, ok)
		},
		"long body": raw(`{"t":"ok","id":1,"len":1073741824}` + "\n"),
		"half a frame": func(w *badWorker, _ mwp.Frame) {
			_, _ = w.out.WriteString(`{"t":"ok",`)
			w.out.Close()
			hang()
		},
		"half a body": func(w *badWorker, _ mwp.Frame) {
			_, _ = w.out.WriteString(`{"t":"ok","id":1,"len":100}` + "\nabc")
			w.out.Close()
			hang()
		},
		"unknown id": func(w *badWorker, ok mwp.Frame) {
			ok.ID += 1000
			w.say(ok)
			hang()
		},
		"second hello": func(w *badWorker, _ mwp.Frame) {
			w.say(mwp.Frame{Type: mwp.Hello, Proto: mwp.Proto})
			hang()
		},
		"two replies": func(w *badWorker, ok mwp.Frame) {
			w.say(ok)
			w.say(ok)
			hang()
		},
		"closes its pipe": func(w *badWorker, _ mwp.Frame) {
			w.out.Close()
			hang()
		},
		"stops": func(w *badWorker, ok mwp.Frame) {
			w.reportHang(ok.ID)
			_ = syscall.Kill(os.Getpid(), syscall.SIGSTOP)
			hang() // after SIGCONT, a reply could be faster than SIGTERM
		},
		"dies":  func(*badWorker, mwp.Frame) { _ = syscall.Kill(os.Getpid(), syscall.SIGKILL); hang() },
		"exits": func(*badWorker, mwp.Frame) { os.Exit(0) },
		"is done and exits": func(w *badWorker, ok mwp.Frame) { // exits once the next task is in its pipe
			w.say(mwp.Frame{Type: mwp.Progress, ID: ok.ID, Message: "it is read"})
			for n := 0; n == 0; n, _ = unix.IoctlGetInt(mwp.FdIn, unix.TIOCINQ) {
				runtime.Gosched()
			}
			w.say(ok)
			os.Exit(0)
		},
		"says a half": func(w *badWorker, _ mwp.Frame) { _, _ = w.out.WriteString(`{"t":"o`); os.Exit(1) },
		"grows and grows": func(*badWorker, mwp.Frame) {
			grow()
			hang()
		},
		"is busy": func(w *badWorker, ok mwp.Frame) { // reads nothing until long after its pipe has filled
			w.reportHang(ok.ID)
			for n := 0; n < 32<<10; n, _ = unix.IoctlGetInt(mwp.FdIn, unix.TIOCINQ) {
				<-time.After(10 * time.Millisecond)
			}
			<-time.After(time.Second)
			w.say(ok)
		},
		"hangs": func(w *badWorker, ok mwp.Frame) {
			signal.Ignore(syscall.SIGTERM)
			w.reportHang(ok.ID)
			hang()
		},
		"hangs with a family": func(w *badWorker, ok mwp.Frame) {
			signal.Ignore(syscall.SIGTERM)
			cmd := exec.Command("setsid", "sleep", "1000")
			cmd.Env = os.Environ()
			if err := cmd.Start(); err != nil {
				panic(err)
			}
			w.reportHang(ok.ID)
			hang()
		},
	}
}
