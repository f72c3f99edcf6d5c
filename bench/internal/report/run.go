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

// The names of the workloads.
const (
	Empty    = "empty"    // tasks that do nothing
	Large    = "100kb"    // empty tasks with a 100 KB argument
	Sleep    = "sleep"    // tasks that sleep for 1 to 10 s
	Live     = "live"     // empty tasks that are sent while they run, as fast as possible
	Latency  = "latency"  // empty tasks that are sent at 500 a second
	Send     = "send"     // sending jobs, without a worker
	Features = "features" // empty Go tasks with one feature turned on

	IO         = "io"          // tasks that wait 5 to 50 ms and have a 2 KB argument, at equal concurrency
	IODefault  = "io-default"  // the same, with each target's default settings
	Distant    = "distant"     // like IO, with the broker and the database 5 ms away
	BusyCore   = "busy-core"   // like IO, beside a program that keeps one core busy
	LiveSingle = "live-single" // like Live, but 64 goroutines send one task in each call

	Nested      = "nested"       // empty tasks with 100 KB of nested JSON
	Oneshot     = "oneshot"      // empty tasks, each in a new process
	Steps       = "steps"        // tasks of five empty durable steps
	StepLatency = "step-latency" // the same, sent so slowly that one runs at a time

	OneSend = "one-send" // one send after another, while the workers run
	Wait    = "wait"     // the same, and the sender waits for each result
	Call    = "call"     // one call after another
	Disk    = "disk"     // the bytes written for empty tasks that are sent at 10 a second
	Idle    = "idle"     // the wake-ups while no job is sent

	SendOptions  = "send-options"  // like OneSend, with record_queued or unless_pending
	BatchOptions = "batch-options" // the same in batches of 200
)

// Run is the result of running one workload on one target.
type Run struct {
	Work      string `json:"scenario"`
	System    string `json:"system"`
	N         int    `json:"n"`
	Processes int    `json:"processes"`
	// Concurrency is the number of jobs that all processes together can run at a time, or 0 if it is
	// not recorded. Every target in the README has it.
	Concurrency int `json:"concurrency,omitempty"`

	// If the run was skipped, one of these gives the reason. Missing names software that is not
	// installed. LeastSeconds is the minimum time that the tasks would sleep, which exceeds the time
	// limit.
	Missing      string  `json:"missing,omitempty"`
	LeastSeconds float64 `json:"least_seconds,omitempty"`

	Done      int     `json:"done"`              // finished tasks; less than N if the run timed out after Seconds
	Seconds   float64 `json:"seconds,omitempty"` // duration, measured from the start of the worker program
	TasksPerS float64 `json:"tasks_per_s,omitempty"`
	CPUMicros float64 `json:"client_cpu_us_per_task,omitempty"`
	// ServerMicros is the CPU time of the broker and the database for one task.
	ServerMicros float64 `json:"server_cpu_us_per_task,omitempty"`
	SenderMicros float64 `json:"sender_cpu_us_per_task,omitempty"` // only if the workload times the sender's operations
	PSSMiB       float64 `json:"pss_mib,omitempty"`                // peak memory of all the target's processes together

	// Utilization is the rate of IO or a workload like it, as a share of the rate that the concurrency allows.
	Utilization float64 `json:"utilization,omitempty"`

	TotalMiB     float64 `json:"total_mib,omitempty"`     // for Latency, IO and the workloads like it: PSSMiB plus the broker and the database
	AnonymousMiB float64 `json:"anonymous_mib,omitempty"` // the part of TotalMiB that is anonymous memory; older runs lack it

	WrittenKB   float64 `json:"written_kb_per_task,omitempty"`
	WakeUpsPerS float64 `json:"wake_ups_per_s,omitempty"`

	// For Latency: the time from when a job was due to be sent until its task ran, the rate at which
	// jobs were due, and the rate at which the server accepted them. For OneSend, Wait and Call: the
	// time of one operation.
	MeanMS       float64 `json:"mean_ms,omitempty"`
	MedianMS     float64 `json:"median_ms,omitempty"`
	P99MS        float64 `json:"p99_ms,omitempty"`
	IntendedPerS float64 `json:"intended_per_s,omitempty"`
	OfferedPerS  float64 `json:"offered_per_s,omitempty"`

	Command  string    `json:"command,omitempty"`
	Copies   int       `json:"copies,omitempty"` // how many times Command was started
	Broker   string    `json:"broker,omitempty"`
	Versions []string  `json:"versions,omitempty"`
	Build    string    `json:"build,omitempty"` // the commit of magne-actors
	Machine  string    `json:"machine,omitempty"`
	At       time.Time `json:"at,omitzero"`
}

// Finished reports whether all tasks of the run completed.
func (r Run) Finished() bool { return r.N > 0 && r.Done == r.N }

func (r Run) measuresLatency() bool { return r.Work == Latency || r.Work == StepLatency }

// senderBehind reports whether the sender of a Latency run missed its rate by more than 5 %.
func (r Run) senderBehind() bool { return r.measuresLatency() && r.OfferedPerS < 0.95*r.IntendedPerS }

// Column returns the task count that selects the table column of a Sleep run, and 0 for other runs.
// Runs with the same workload, target and column are repetitions of one measurement.
func (r Run) Column() int {
	if r.Work == Sleep {
		return r.N
	}
	return 0
}

// String describes the outcome in a few words.
func (r Run) String() string {
	switch {
	case r.Missing != "":
		return r.Missing + " is not installed"
	case r.LeastSeconds > 0:
		return fmt.Sprintf("not run: ≥ %s s", figure(r.LeastSeconds))
	case !r.Finished():
		return fmt.Sprintf("%s done in %g s", grouped(r.Done), r.Seconds)
	case r.measuresLatency():
		return fmt.Sprintf("p50 %s ms, p99 %s ms at %s of %s tasks/s", figure(r.MedianMS), figure(r.P99MS), figure(r.OfferedPerS), figure(r.IntendedPerS))
	case r.MeanMS > 0:
		return fmt.Sprintf("mean %s ms, p50 %s ms, p99 %s ms", figure(r.MeanMS), figure(r.MedianMS), figure(r.P99MS))
	case r.Work == Disk:
		return figure(r.WrittenKB) + " KB written for each task"
	case r.Work == Idle:
		return figure(r.WakeUpsPerS) + " wake-ups a second"
	case r.Utilization > 0:
		return fmt.Sprintf("%s tasks/s, %s of the possible rate, %s MiB", figure(r.TasksPerS), figure(r.Utilization), figure(r.TotalMiB))
	case r.TasksPerS > 0:
		return fmt.Sprintf("%s tasks/s, %s µs of CPU each, and %s µs in the servers", figure(r.TasksPerS), figure(r.CPUMicros), figure(r.ServerMicros))
	}
	return fmt.Sprintf("%s s, %s MiB", figure(r.Seconds), figure(r.PSSMiB))
}

// Read returns the runs stored in a results file.
func Read(file string) (runs []Run, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read the results of compare: %w", err)
	}
	for line := range bytes.Lines(text) {
		var r Run
		if err := json.Unmarshal(line, &r); err != nil || r.Processes == 0 {
			return nil, fmt.Errorf("%s:%d is not a valid result of compare: delete the line, or choose another file", file, len(runs)+1)
		}
		runs = append(runs, r)
	}
	return runs, nil
}

// Append adds a run to a results file, creating the file if necessary.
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
