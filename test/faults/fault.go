package faults

import (
	"context"
	"regexp"
	"slices"
	"time"
)

// Fault describes one failure: how to inject it, how to repair it, and what the instance must do.
type Fault struct {
	Name  string // identifies the fault in reports and for the -run flag
	Title string // one-line description

	// after is how long to wait before injecting the fault. RabbitMQ 3.10 loses a quorum queue if it
	// is killed within a second of creating it.
	after time.Duration
	// lasts is the time between inject and heal. It is 0 for a one-off event.
	lasts  time.Duration
	inject func(ctx context.Context, r *fixture) error
	heal   func(ctx context.Context, r *fixture) error // repairs the fault; nil if nothing needs repair
	// waitAvailable blocks until the broker can deliver again. If it is nil, the suite waits until
	// another client can consume with the instance's user and network path.
	waitAvailable func(ctx context.Context, r *fixture) error

	// keepsConsuming means that the instance keeps consuming during the fault, so /readyz need not
	// fail.
	keepsConsuming  bool
	removesMessages bool // the fault deletes messages, which then do not count as lost
	breaksLog       bool // the instance's log cannot be read after the fault
	// onEmbedded means that the fault also applies to the embedded broker.
	onEmbedded bool
	// resubscribes means that the instance must start a new consumer to recover.
	resubscribes bool
	why          *regexp.Regexp // must match the output of `magne-actors why` during the fault
	// brief means that each symptom of the fault is too short for polling `why` to catch, so a
	// supervision event may name the cause instead.
	brief bool
	// extraTime is added to the usual limit on recovery time, and reason explains why it is needed.
	extraTime time.Duration
	reason    string
}

// Faults returns all faults, in the order in which they are run.
func Faults() []Fault {
	return slices.Concat(nodeFaults(), connectionFaults(), accessFaults(), queueFaults(), networkFaults(), systemFaults(), logFaults())
}

// Embedded returns the faults that apply to the embedded broker, including those specific to it.
func Embedded() []Fault {
	return append(slices.DeleteFunc(Faults(), func(f Fault) bool { return !f.onEmbedded }), embeddedFaults()...)
}

// Short returns the faults that the normal tests run: one of each kind.
func Short() []Fault {
	var list []Fault
	for _, f := range Faults() {
		if slices.Contains([]string{"connections-closed", "queue-deleted", "permission-read", "refused", "cut-in-frame"}, f.Name) {
			list = append(list, f)
		}
	}
	return list
}

// whyPattern compiles a case-insensitive pattern for the output of `magne-actors why`.
func whyPattern(pattern string) *regexp.Regexp { return regexp.MustCompile("(?i)" + pattern) }
