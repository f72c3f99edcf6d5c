package messages

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/dlq"
)

// DelayKind says why a message waits in the delay queues.
type DelayKind string

// The kinds of delayed messages.
const (
	KindRetry    DelayKind = "retry"    // it has run and waits for its next attempt
	KindDeferred DelayKind = "deferred" // a limit or fair queuing has deferred it
	KindLater    DelayKind = "later"    // its publisher asked for the delay
)

// DelayKinds returns all kinds, in the order in which they are shown.
func DelayKinds() []DelayKind { return []DelayKind{KindRetry, KindDeferred, KindLater} }

// Noun names one or several messages of this kind.
func (k DelayKind) Noun(n int) string {
	switch k {
	case KindRetry:
		return display.Plural(n, "retry", "retries")
	case KindDeferred:
		return display.Plural(n, "deferred job", "deferred jobs")
	default:
		return display.Plural(n, "job sent for later", "jobs sent for later")
	}
}

// KindCounts counts delayed messages by kind.
type KindCounts map[DelayKind]int

// String returns a summary such as "3 retries, 1 task sent for later".
func (c KindCounts) String() string {
	var parts []string
	for _, k := range DelayKinds() {
		if n := c[k]; n > 0 {
			parts = append(parts, fmt.Sprint(n, " ", k.Noun(n)))
		}
	}
	if parts == nil {
		return "0 messages"
	}
	return strings.Join(parts, ", ")
}

// delayKind returns why a message waits, and the number of the attempt that it waits for.
func delayKind(d *broker.Delivery, l *dlq.Letter) (kind DelayKind, attempt int) {
	attempt = max(l.Attempts, 1) + frameworkRetries(d)
	_, hasTime := d.Headers[delayqueue.HeaderETA]
	switch {
	case delayqueue.Deferred(d.Headers):
		return KindDeferred, attempt
	case attempt > 1 || l.Error != "" || !hasTime: // a stored retry may have no time
		return KindRetry, attempt
	}
	return KindLater, attempt
}

// frameworkRetries is how often Celery or Dramatiq has retried the task. Both send a retry as a
// new message with a counter of their own.
func frameworkRetries(d *broker.Delivery) int {
	var n int64
	if d.Headers["task"] != nil {
		_, _ = fmt.Sscan(fmt.Sprint(d.Headers["retries"]), &n) // clients differ in the integer type
	} else {
		var dramatiq struct {
			Actor   string `json:"actor_name"`
			Options struct{ Retries int64 }
		}
		if json.Unmarshal(d.Body, &dramatiq) == nil && dramatiq.Actor != "" {
			n = dramatiq.Options.Retries
		}
	}
	return int(max(0, min(n, 1<<20)))
}
