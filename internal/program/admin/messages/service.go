package messages

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// The scan limits of a Service. The broker needs memory for each unacked message.
const (
	deadScanLimit    = 250_000
	delayedScanLimit = 10_000
)

// Service runs each operation on a connection of its own, for at most MaxTimeout. The web UI uses
// it. Methods that change messages return how many they changed, even together with an error.
type Service struct {
	Dialer       amqp.Dialer
	WithoutStore bool // see Options
}

// Selection selects dead letters of one group, or those of certain jobs.
type Selection struct {
	Queue string // the dead-letter queue
	Work  string // the queue that its messages came from
	Group string
	ID    string // one message id, or empty for the whole group
	Body  string // the BodySum of that message, because several jobs can have one id; may be empty
	Max   int    // how many the user has confirmed; dead letters that arrived later are not touched

	// Jobs, if not nil, replaces Group and ID. It has the reason of each job's dead letter, by id, because
	// an older dead letter may have the same id. The operation removes the jobs that it finds.
	Jobs map[string]string

	Anyway bool // the user has confirmed that the group's jobs are to run although they have not failed
}

// BodySum returns a hash of a message's body.
func BodySum(d *broker.Delivery) string { return fmt.Sprintf("%x", sha256.Sum256(d.Body)) }

// DelayedJob is the comparable part of a DelayedMessage that stays the same while the message
// moves through the delay queues.
type DelayedJob struct {
	ID, Task, Queue string
	Due             time.Time // zero if the message has no due time
	Kind            DelayKind
	Attempt         int    // the attempt that it waits for
	Error           string // the error of its last failed attempt
	State, Limit    string // see DelayedMessage
}

// Coverage says whether a Service has read all messages.
type Coverage struct {
	Partial bool   // some messages were not read
	Warning string // the UncopiedWarning, why the job store was not read, or empty
}

func (s Service) open(ctx context.Context, limit int, do func(context.Context, *Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, MaxTimeout)
	defer cancel()
	err := Open(ctx, Options{Dialer: s.Dialer, Limit: limit, WithoutStore: s.WithoutStore}, func(c *Client) error { return do(ctx, c) })
	if errors.Is(err, context.DeadlineExceeded) && exit.Status(err) != exit.CodeUnreachable {
		return fmt.Errorf("the operation timed out after %v", MaxTimeout)
	}
	return err
}

// ReadDead calls see for each dead letter of a queue. A queue that does not exist counts as empty.
func (s Service) ReadDead(ctx context.Context, queue string, see func(*broker.Delivery, *dlq.Letter)) (cov Coverage, err error) {
	err = s.open(ctx, deadScanLimit, func(ctx context.Context, c *Client) (err error) {
		cov, err = c.readDead(ctx, queue, see)
		return err
	})
	return cov, err
}

func (c *Client) readDead(ctx context.Context, queue string, see func(*broker.Delivery, *dlq.Letter)) (cov Coverage, err error) {
	scan, err := c.ListDead(ctx, queue, &dlq.Filter{}, see)
	if errors.Is(err, amqp.ErrNoQueue) {
		return cov, nil
	}
	cov.Partial = scan.Limited || scan.Incomplete() != nil
	if scan.Uncopied > 0 {
		cov.Warning = UncopiedWarning(queue, scan.Uncopied)
	}
	return cov, err
}

// restrict makes c skip all messages outside the selection, and returns the filter to use with c.
func (sel Selection) restrict(c *Client) *dlq.Filter {
	if sel.Jobs != nil {
		c.only = func(_ *broker.Delivery, l *dlq.Letter) bool {
			reason, found := sel.Jobs[l.ID]
			selected := found && reason == l.Reason
			if selected {
				delete(sel.Jobs, l.ID)
			}
			return selected
		}
		return &dlq.Filter{}
	}
	c.only = func(d *broker.Delivery, l *dlq.Letter) bool {
		selected := sel.Max > 0 && l.Group == sel.Group && (sel.ID == "" || l.HasID(sel.ID))
		selected = selected && (sel.Body == "" || BodySum(d) == sel.Body)
		if selected {
			sel.Max--
		}
		return selected
	}
	return &dlq.Filter{Groups: []string{sel.Group}}
}

// Replay replays the selected dead letters. It does not limit how often a message is replayed,
// because a user has confirmed the action.
func (s Service) Replay(ctx context.Context, sel Selection) (result ReplayResult, err error) {
	err = s.open(ctx, NoLimit, func(ctx context.Context, c *Client) error {
		out, err := c.Replay(ctx, DeadQueue{Name: sel.Queue, Work: sel.Work}, sel.restrict(c), ReplayOptions{Explicit: sel.ID != "" || sel.Anyway})
		if out != nil {
			result = *out
		}
		return err
	})
	return result, err
}

// Restore undoes the cancellations of those jobs of a queue that have not reached a worker since, and returns their
// ids. It leaves dead letters alone. The queue is empty for a job whose record has none.
func (s Service) Restore(ctx context.Context, queue string, ids []string) (restored []string, err error) {
	jobs := make([]jobrecord.Message, len(ids))
	for i, id := range ids {
		jobs[i] = jobrecord.Message{ID: id, Queue: queue}
	}
	err = s.open(ctx, NoLimit, func(ctx context.Context, c *Client) (err error) {
		records := c.openRecords(ctx)
		restored, err = c.restore(ctx, records, jobs)
		return errors.Join(err, records.close(ctx))
	})
	return restored, err
}

// Drop deletes the selected dead letters.
func (s Service) Drop(ctx context.Context, sel Selection) (int, error) {
	var out DropResult
	err := s.open(ctx, NoLimit, func(ctx context.Context, c *Client) (err error) {
		out, err = c.Drop(ctx, sel.Queue, sel.restrict(c), DropOptions{})
		return err
	})
	return out.Dropped, err
}

// Export writes the selected dead letters in the format that `dlq import` reads.
func (s Service) Export(ctx context.Context, sel Selection, to io.Writer) (int, error) {
	var out ExportResult
	err := s.open(ctx, NoLimit, func(ctx context.Context, c *Client) (err error) {
		out, err = c.Export(ctx, sel.Queue, sel.restrict(c), to)
		return errors.Join(err, out.RefusedError())
	})
	return out.Exported, err
}

func (m *DelayedMessage) job() DelayedJob {
	j := DelayedJob{ID: m.ID, Task: m.Task, Queue: m.Queue, Kind: m.Kind, Attempt: m.Attempt, Error: m.Error, State: m.State, Limit: m.Limit}
	if m.Due != nil {
		j.Due = *m.Due
	}
	return j
}

// ReadDelayed calls see for each job in the delay queues.
func (s Service) ReadDelayed(ctx context.Context, see func(*broker.Delivery, DelayedJob)) (cov Coverage, err error) {
	err = s.open(ctx, delayedScanLimit, func(ctx context.Context, c *Client) (err error) {
		cov, err = c.readDelayedJobs(ctx, see)
		return err
	})
	return cov, err
}

// readDelayedJobs does not call lockDelayed, because a web page must not keep commands waiting.
func (c *Client) readDelayedJobs(ctx context.Context, see func(*broker.Delivery, DelayedJob)) (Coverage, error) {
	scan, err := c.listDelayed(ctx, &DelayedFilter{}, func(d *broker.Delivery, m *DelayedMessage) { see(d, m.job()) })
	cov := Coverage{Partial: scan.Limited || scan.Shared, Warning: scan.unreached}
	if scan.unread != nil {
		cov.Warning = "Jobs that wait for a limit in the job store are missing: " + scan.unread.Error() + "."
	}
	return cov, err
}

// restrictToJobs makes c skip all messages except these jobs, and returns the filter to use with c.
func restrictToJobs(c *Client, jobs []DelayedJob) *DelayedFilter {
	left := map[DelayedJob]int{}
	c.storeFilter = &DelayedFilter{Kind: KindLater} // no stored job has this kind
	for _, j := range jobs {
		if j.Limit != "" {
			c.storeFilter.Kind = KindDeferred
			c.storeFilter.IDs = append(c.storeFilter.IDs, j.ID)
		}
		// These are not parts of the message.
		j.State = ""
		j.Limit = ""
		left[j]++
	}
	c.only = func(d *broker.Delivery, l *dlq.Letter) bool {
		m, _ := readDelayed(d, l)
		selected := left[m.job()] > 0
		if selected {
			left[m.job()]--
		}
		return selected
	}
	if len(jobs) == 1 && !isContentID(jobs[0].ID) { // a search by id ends at the first match
		return &DelayedFilter{IDs: []string{jobs[0].ID}}
	}
	return &DelayedFilter{}
}

// Cancel deletes those of the jobs that are still in the delay queues.
func (s Service) Cancel(ctx context.Context, jobs []DelayedJob) (n int, err error) {
	err = s.open(ctx, NoLimit, func(ctx context.Context, c *Client) error {
		out, err := c.Cancel(ctx, restrictToJobs(c, jobs), false)
		n = *out.Cancelled
		return err
	})
	return n, err
}

// Reschedule sets a new due time for those of the jobs that are still in the delay queues.
func (s Service) Reschedule(ctx context.Context, jobs []DelayedJob, due time.Time) (n int, err error) {
	err = s.open(ctx, NoLimit, func(ctx context.Context, c *Client) error {
		out, err := c.Reschedule(ctx, restrictToJobs(c, jobs), due.UTC(), false)
		if out != nil {
			n = *out.Rescheduled
		}
		return err
	})
	return n, err
}
