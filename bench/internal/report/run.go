package report

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// The kinds of work.
const (
	Empty     = "empty"     // tasks that do nothing
	Small     = "1kb"       // the same with an argument of that size
	Large     = "100kb"     // likewise
	Start     = "start"     // single tasks for an idle contender
	Sleep     = "sleep"     // magne's latency benchmark
	Processes = "processes" // the same on more and more processes
)

// Run is what one contender made of one piece of work.
type Run struct {
	Work      string `json:"scenario"`
	System    string `json:"system"`
	N         int    `json:"n"`
	Processes int    `json:"processes"`

	// Why it was not made: something is not installed, or the sleeping alone would have taken so long.
	Missing      string  `json:"missing,omitempty"`
	LeastSeconds float64 `json:"least_seconds,omitempty"`

	Done      int     `json:"done"`              // less than N: it was given up after Seconds
	Seconds   float64 `json:"seconds,omitempty"` // from the start of the program
	TasksPerS float64 `json:"tasks_per_s,omitempty"`
	CPUMicros float64 `json:"client_cpu_us_per_task,omitempty"`
	PSSMiB    float64 `json:"pss_mib,omitempty"`   // the most that all its processes had together
	MedianMS  float64 `json:"median_ms,omitempty"` // from publish to start
	P95MS     float64 `json:"p95_ms,omitempty"`

	SideBySide bool      `json:"side_by_side,omitempty"`
	Command    string    `json:"command,omitempty"`
	Copies     int       `json:"copies,omitempty"` // of the command
	Broker     string    `json:"broker,omitempty"`
	Versions   []string  `json:"versions,omitempty"`
	Build      string    `json:"build,omitempty"` // the commit of magne-actors
	Machine    string    `json:"machine,omitempty"`
	At         time.Time `json:"at,omitzero"`
}

// Finished says whether all tasks were done.
func (r Run) Finished() bool { return r.N > 0 && r.Done == r.N }

// Column tells those runs of a work and a contender apart that are no repetitions of each other.
func (r Run) Column() int {
	switch r.Work {
	case Sleep:
		return r.N
	case Processes:
		return r.Processes
	}
	return 0
}

// String is the outcome in a few words.
func (r Run) String() string {
	switch {
	case r.Missing != "":
		return r.Missing + " is not installed"
	case r.LeastSeconds > 0:
		return fmt.Sprintf("not run: ≥ %s s", figure(r.LeastSeconds))
	case !r.Finished():
		return fmt.Sprintf("%s done in %g s", grouped(r.Done), r.Seconds)
	case r.Work == Start:
		return figure(r.MedianMS) + " ms"
	case r.TasksPerS > 0:
		return figure(r.TasksPerS) + " tasks/s"
	}
	return figure(r.Seconds) + " s"
}

// Read returns the runs of a file.
func Read(file string) (runs []Run, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read the results of compare: %w", err)
	}
	for line := range bytes.Lines(text) {
		var r Run
		if err := json.Unmarshal(line, &r); err != nil || r.Processes == 0 {
			return nil, fmt.Errorf("%s:%d is no run of compare: delete the line, or name another file", file, len(runs)+1)
		}
		runs = append(runs, r)
	}
	return runs, nil
}

// Append adds a run to a file, which it makes if need be.
func Append(file string, r Run) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(f).Encode(r), f.Close())
}
