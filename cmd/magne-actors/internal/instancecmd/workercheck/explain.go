package workercheck

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/osproc"
)

// explain formats an error with hints for the worker's author.
func (s *script) explain(err error) string {
	text := strings.TrimPrefix(err.Error(), "osproc: ")
	if v, ok := errors.AsType[*mwp.ProtocolError](err); ok {
		text = strings.TrimPrefix(text, "worker protocol violation: ")
		if len(v.Head) > 0 && v.Head[0] != '{' {
			text += "; fd 4 is for frames only, what a task prints belongs to stdout"
		}
	}
	if s.worker == nil {
		return text
	}
	select {
	case <-s.worker.p.Done():
	case <-time.After(grace(err)):
		return text
	}
	return text + "; " + describeExit(s.worker.p.Exit())
}

// grace returns how long to wait for the worker to exit after err. A worker that has closed its pipe
// is probably about to exit.
func grace(err error) time.Duration {
	if errors.Is(err, errEnd) {
		return time.Second
	}
	return 0
}

// explainStart returns an error that explains why the worker sent no valid hello.
func (w *worker) explainStart(err error) error {
	select {
	case <-w.p.Done():
		return fmt.Errorf("no hello: %s", describeExit(w.p.Exit()))
	case <-time.After(grace(err)):
	}
	w.end() // its output can be read only after it has exited
	if line := frameLike(w.printed); line != "" {
		return fmt.Errorf("no hello on fd 4, but %.80q on stdout: write frames to the descriptor in MAGNE_FD_OUT", line)
	}
	if text := lastStderrLine(w.p.Exit()); text != "" {
		return fmt.Errorf("no valid hello: %w; stderr: %s", err, text)
	}
	return fmt.Errorf("no valid hello: %w", err)
}

// describeExit describes how a process exited, with its last line of stderr.
func describeExit(e osproc.Exit) string {
	text := e.String()
	if words := lastStderrLine(e); words != "" {
		text += "; stderr: " + words
	}
	return text
}

// lastStderrLine returns the line of stderr that best explains the exit, quoted.
func lastStderrLine(e osproc.Exit) string {
	stderr := slices.DeleteFunc(slices.Clone(e.Tail), func(l osproc.Line) bool { return l.Stream != osproc.Stderr })
	if text := strings.TrimSpace(osproc.ErrorLine(stderr)); text != "" {
		return fmt.Sprintf("%.200q", text)
	}
	return ""
}

// frameLike returns the first line that looks like a frame of a worker.
func frameLike(lines []string) string {
	for _, line := range lines {
		var head struct{ T mwp.Type }
		if json.Unmarshal([]byte(line), &head) != nil {
			continue
		}
		switch head.T {
		case mwp.Hello, mwp.Step, mwp.OK, mwp.Error, mwp.Retry, mwp.Pong:
			return line
		default:
		}
	}
	return ""
}
