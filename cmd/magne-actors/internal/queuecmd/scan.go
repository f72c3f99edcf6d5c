package queuecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/exit"
)

// visit does something with a letter; what it does not ack goes back. It calls Pass for a
// letter that stays, or the letter may stay in memory until the scan ends.
type visit func(*amqp.Taking, *broker.Delivery, *dlq.Letter) error

// scanned is how far a look at a queue went.
type scanned struct {
	Queue       string
	Ready, Seen int  // Ready: at first
	Searched    bool // the broker has looked at all of them itself
	Shared      bool // somebody else may have some that were not ready
	Limited     bool // --limit has ended it
	Found       bool // all that was looked for was found, which has ended it
	Uncopied    int  // messages for which this read counts towards a delivery limit
}

// ending is what is done after the last letter, before those that were not acked go
// back. It gets the error that has ended the scan, and returns the one to report.
type ending func(*amqp.Taking, error) error

// scan looks at the letters that are there at first, up to the limit, or until all were
// found that are wanted. It ends early when ctx does, with its error, and when do returns
// one; everything that was not acked is put back in any case. end may be nil.
func (br *browser) scan(ctx context.Context, queue string, do visit, end ending) (s scanned, err error) {
	s.Queue = queue
	t, err := br.take(queue)
	if err != nil {
		return s, err
	}
	s.Ready, s.Shared, s.Searched = t.Ready, t.Shared, br.picks()
	if br.limit > 0 && (br.limited || br.wanted == nil) && !s.Searched {
		t.Most = min(t.Ready, br.limit)
	}
	for err == nil && s.Seen < t.Most && !s.Found {
		if err = ctx.Err(); err != nil {
			break
		}
		var d *broker.Delivery
		if d, err = t.Next(); d == nil {
			break // or somebody else has taken the rest
		}
		s.Seen++
		l := dlq.Read(d)
		if br.meant != nil && !br.meant(d, &l) {
			t.Pass(d.Tag)
			continue
		}
		if err = do(t, d, &l); br.wanted != nil {
			delete(br.wanted, l.ID)
			s.Found = len(br.wanted) == 0 && !s.Searched // or there may be copies
		}
	}
	s.Limited = s.Seen == t.Most && s.Seen < s.Ready && !s.Found && !s.Searched
	s.Found = br.wanted != nil && len(br.wanted) == 0
	if end != nil {
		err = end(t, err)
	}
	if err == nil {
		err = t.KeepOrder(ctx)
	}
	err = errors.Join(err, t.Close())
	if s.Uncopied = t.Uncopied(); s.Uncopied > 0 {
		fmt.Fprintln(br.Env.Stderr, uncopiedWarning(queue, s.Uncopied))
	}
	if err == nil && s.Seen < t.Most && !s.Found && !s.Shared {
		c, err := br.Admin.Queue(br.ctx, queue) //nolint:contextcheck // br.ctx outlasts the command
		s.Shared = err == nil && c.Consumers > 0
	}
	return s, err
}

// uncopiedWarning is about messages that reading may still make the broker drop.
func uncopiedWarning(queue string, n int) string {
	return fmt.Sprintf("%s in %s cannot be republished: the headers are too large or malformed. "+
		"If the queue has a delivery limit (20 by default for quorum queues on RabbitMQ 4), each read counts towards it.", display.Count(n, "message"), display.Printable(queue))
}

// take begins to take messages of a queue: those that are wanted where the broker finds
// them, else all from the head on.
func (br *browser) take(queue string) (*amqp.Taking, error) {
	if br.picks() {
		return br.Admin.Pick(br.ctx, queue, br.ids)
	}
	return br.Admin.Take(br.ctx, queue)
}

// picks reports whether the broker finds what is wanted. It does not know ids that are made
// from the content.
func (br *browser) picks() bool {
	return br.ids != nil && br.Admin.Picks() && !slices.ContainsFunc(br.ids, func(id string) bool { return strings.HasPrefix(id, "sha:") })
}

// whole is the error of a look that was to see all messages, when it could not.
func (s *scanned) whole() error {
	var err error
	missed := s.Ready - s.Seen
	if s.Searched {
		missed = 0
	}
	switch {
	case s.Found, s.Limited, missed <= 0 && !s.Shared:
		return nil
	case missed > 0:
		err = fmt.Errorf("%d of %s in %s were not looked at: somebody else has taken them", missed, display.Count(s.Ready, "message"), display.Printable(s.Queue))
	default:
		err = fmt.Errorf("somebody else takes messages from %s, and those were not looked at", display.Printable(s.Queue))
	}
	return exit.Failed(exit.CodeError, err, "try again when no other command looks at that queue and nobody consumes from it")
}

// none is the error of a look that has not found what was named: whether it is not there,
// or was not looked at.
func (s *scanned) none() error {
	queue := display.Printable(s.Queue)
	if s.Limited {
		return exit.Failed(exit.CodeError, fmt.Errorf("no such dead letter among the first %d of %d in %s", s.Seen, s.Ready, queue), "a higher --limit looks at more")
	}
	if err := s.whole(); err != nil {
		return err
	}
	return exit.Failed(exit.CodeError, fmt.Errorf("no such dead letter in %s", queue), "`magne-actors dlq groups` shows what is there")
}

// look is scan for what changes nothing. It says what a reader should know.
func (br *browser) look(ctx context.Context, queue string, do func(*broker.Delivery, *dlq.Letter)) (scanned, error) {
	s, err := br.scan(ctx, queue, func(t *amqp.Taking, d *broker.Delivery, l *dlq.Letter) error {
		do(d, l)
		t.Pass(d.Tag)
		return nil
	}, nil)
	if s.Limited && err == nil {
		fmt.Fprintf(br.Env.Stderr, "looked at the first %d of %d messages in %s: --limit looks at more\n", s.Seen, s.Ready, display.Printable(queue))
	}
	return s, explainLook(err)
}

// explainLook gives an error of these commands its exit status and a hint.
func explainLook(err error) error {
	switch {
	case errors.Is(err, amqp.ErrNoQueue):
		return exit.Failed(exit.CodeError, err, "`magne-actors run` declares the dead-letter queues of its pools; or check the name")
	case errors.Is(err, amqp.ErrCannotRepublish):
		return explainUnread(err)
	case errors.Is(err, context.Canceled):
		return exit.Failed(exit.CodeError, errors.New("interrupted"), "what was not done yet is in the queue as before")
	}
	return connect.Refused(err)
}

// explainUnread adds advice to the error of a queue that was not safe to read.
func explainUnread(err error) error {
	const inPlace = "if you know that the queue has no delivery limit, --in-place reads it without republishing"
	if errors.Is(err, broker.ErrDenied) {
		return exit.Failed(exit.CodeError, err, "grant that permission or use another user; "+inPlace)
	}
	return exit.Failed(exit.CodeTemporary, err, "try again when the broker accepts publications; "+inPlace)
}

// addInPlaceFlag adds the flag that turns republishing off.
func addInPlaceFlag(cmd *cobra.Command, to *bool) {
	cmd.Flags().BoolVar(to, "in-place", false, "never republish messages; each read then counts towards the queue's delivery limit")
}
