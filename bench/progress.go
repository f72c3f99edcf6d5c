package main

import (
	"fmt"
	"io"
	"time"
)

// plainEvery is how often progress is printed when the output is not a terminal.
const plainEvery = 5 * time.Second

// progress reports what the benchmark is doing. On a terminal it rewrites one line; otherwise it
// prints a line per update.
type progress struct {
	out      io.Writer
	terminal bool
	began    time.Time // start of the current phase
	shown    time.Time
}

// startPhase prints the name of a new phase and restarts the phase timer.
func (p *progress) startPhase(format string, args ...any) {
	p.began = time.Now()
	p.show(fmt.Sprintf(format, args...))
}

// count shows how many items of the current phase are done.
func (p *progress) count(phase string, done, of int64) {
	if !p.terminal && time.Since(p.shown) < plainEvery {
		return
	}
	p.show(fmt.Sprintf("%s: %d of %d after %.1f s", phase, done, of, time.Since(p.began).Seconds()))
}

func (p *progress) show(line string) {
	p.shown = time.Now()
	if p.terminal {
		fmt.Fprintf(p.out, "\r\x1b[K%s", line)
		return
	}
	fmt.Fprintln(p.out, line)
}

// clear removes the line from a terminal.
func (p *progress) clear() {
	if p.terminal {
		fmt.Fprint(p.out, "\r\x1b[K")
	}
}
