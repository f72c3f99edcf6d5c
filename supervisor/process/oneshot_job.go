package process

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/task"
)

// Size limits for headers that are passed as environment variables. The kernel allows 128 KiB for one
// variable, and some runtimes copy the whole environment for each process that they start.
const (
	maxHeaderEnv  = 4 << 10
	maxHeadersEnv = 64 << 10
)

// job holds everything that is passed to the process of one task.
type job struct {
	spec     osproc.Spec
	lines    *lineLog
	body     []byte // the arguments, written to stdin
	metadata []byte // the metadata, written to fd 3
}

// metadata is the JSON object that the process can read from fd 3.
type metadata struct {
	Task        string            `json:"task"`
	ID          string            `json:"id,omitempty"`
	Queue       string            `json:"queue"`
	Pool        string            `json:"pool"`
	Attempt     int               `json:"attempt"`
	Redelivered bool              `json:"redelivered,omitempty"`
	DeadlineMS  int64             `json:"deadline_ms,omitempty"`
	Headers     map[string]string `json:"headers"`
}

func (s *Oneshot) newJob(m *task.Message, deadline time.Time) *job {
	a := metadata{
		Task: m.Name, ID: m.ID, Queue: m.Queue, Pool: s.o.Pool, Attempt: m.Attempt, Redelivered: m.Redelivered, Headers: m.Headers,
	}
	if a.Headers == nil {
		a.Headers = map[string]string{} // encode as {} instead of null, so that the script can index it
	}
	if !deadline.IsZero() {
		a.DeadlineMS = max(1, time.Until(deadline).Milliseconds())
	}
	text, _ := json.Marshal(a) // cannot fail for strings and numbers
	j := &job{
		spec: s.o.Spec, metadata: append(text, '\n'),
		lines: newLineLog(s.log.With("task", m.Name, "task_id", m.ID), s.redact, s.o.Log.Parse),
	}
	if len(m.Args)+len(m.Kwargs) > 0 {
		j.body = mwp.AppendArgs(nil, m.Args, m.Kwargs)
	}
	j.spec.Env = append(slices.DeleteFunc(slices.Clone(s.o.Spec.Env), isTaskVariable), a.environment()...)
	if trace := m.TraceID(); trace != "" {
		j.lines.log = j.lines.log.With("trace_id", trace)
	}
	j.spec.Log = s.o.Log.limits(j.lines.add)
	return j
}

// environment returns the variables of a task.
func (a *metadata) environment() []string {
	env := headersEnv(a.Headers)
	add := func(name, value string) {
		if !strings.ContainsRune(value, 0) {
			env = append(env, name+"="+value)
		}
	}
	add("MAGNE_TASK", a.Task)
	add("MAGNE_TASK_ID", a.ID)
	add("MAGNE_ATTEMPT", strconv.Itoa(a.Attempt))
	add("MAGNE_QUEUE", a.Queue)
	add("MAGNE_POOL", a.Pool)
	for header, variable := range map[string]string{"traceparent": "TRACEPARENT", "tracestate": "TRACESTATE"} {
		if value := a.Headers[header]; value != "" && len(value) <= maxHeaderEnv {
			add(variable, value)
		}
	}
	if a.DeadlineMS > 0 {
		add("MAGNE_DEADLINE_MS", strconv.FormatInt(a.DeadlineMS, 10))
	}
	return env
}

// isTaskVariable reports whether environment may set this variable. A configured variable with the
// same name must be removed, because programs differ in which of two duplicates they use.
func isTaskVariable(variable string) bool {
	name, _, _ := strings.Cut(variable, "=")
	switch name {
	case "MAGNE_TASK", "MAGNE_TASK_ID", "MAGNE_ATTEMPT", "MAGNE_QUEUE", "MAGNE_POOL", "MAGNE_DEADLINE_MS", "TRACEPARENT", "TRACESTATE":
		return true
	}
	return strings.HasPrefix(name, "MAGNE_HDR_")
}

// headersEnv converts headers to environment variables, in order of their names. If two headers map
// to the same variable, the first one wins.
func headersEnv(headers map[string]string) []string {
	var env []string
	seen := map[string]bool{}
	size := 0
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		value := headers[name]
		variable := "MAGNE_HDR_" + strings.Map(variableChar, name)
		n := len(variable) + len(value) + 2 // 2 for the "=" and the terminating NUL
		if seen[variable] || n > maxHeaderEnv || size+n > maxHeadersEnv || strings.ContainsRune(value, 0) {
			continue
		}
		seen[variable] = true
		size = size + n
		env = append(env, variable+"="+value)
	}
	return env
}

func variableChar(r rune) rune {
	switch {
	case 'a' <= r && r <= 'z':
		return r - 'a' + 'A'
	case 'A' <= r && r <= 'Z', '0' <= r && r <= '9':
		return r
	default:
		return '_'
	}
}

// pipes serves the stdin, fd 3 and fd 4 of a process, which the process is free to ignore.
type pipes struct {
	p       *osproc.Proc
	written chan struct{} // receives one value when stdin is done and one when fd 3 is
	result  chan []byte

	tooLarge error // set by read before it sends the result
}

// feed starts writing the arguments and the metadata, and reading the result. Each pipe gets its own
// goroutine, because a pipe holds only 64 KiB and the process may use them in any order.
func (j *job) feed(p *osproc.Proc, maxResultBytes int) *pipes {
	x := &pipes{p: p, written: make(chan struct{}, 2), result: make(chan []byte, 1)}
	// Goroutines: one for each pipe. They end when the process has exited, and run no user code.
	go x.write(p.Stdin, j.body)
	go x.write(p.In, j.metadata)
	go x.read(maxResultBytes)
	return x
}

// write writes text and closes the pipe. An error only means that the process exited or closed the
// pipe without reading everything, which is allowed.
func (x *pipes) write(w io.WriteCloser, text []byte) {
	defer func() {
		_ = w.Close()
		x.written <- struct{}{}
	}()
	_, _ = w.Write(text)
}

// read collects the result from fd 4. It keeps reading beyond the limit, so that the process does not
// block.
func (x *pipes) read(limit int) {
	var kept []byte
	defer func() { x.result <- kept }()
	out := &osproc.PipeReader{File: x.p.Out}
	kept, _ = io.ReadAll(io.LimitReader(out, int64(limit))) // keep what was read before an error
	if excess, _ := io.Copy(io.Discard, out); excess > 0 {
		x.tooLarge = fmt.Errorf("the result has %d bytes, the pool's max_body is %d: "+
			"raise that limit, or save the data elsewhere and return a reference", int64(len(kept))+excess, limit)
		kept = nil
	}
}

// close returns the result of a process that has exited. It sets deadlines on the pipes, because a
// surviving descendant may hold them open.
func (x *pipes) close() (result []byte, tooLarge error) {
	soon := time.Now().Add(osproc.ReadAfterExit)
	_ = x.p.Out.SetReadDeadline(soon)
	_ = x.p.In.SetWriteDeadline(soon) // usually closed already
	_ = x.p.Stdin.SetWriteDeadline(soon)
	result = <-x.result
	<-x.written
	<-x.written
	_ = x.p.Out.Close()
	return result, x.tooLarge
}
