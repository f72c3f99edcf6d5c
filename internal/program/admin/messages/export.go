package messages

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// ExportResult is the result of Client.Export, and the JSON output of `dlq export`.
type ExportResult struct {
	Queue    string `json:"queue"`
	Ready    int    `json:"ready"`
	LookedAt int    `json:"looked_at"`
	Exported int    `json:"exported"`
	Refused  int    `json:"refused"`          // messages left out because their headers cannot be decoded
	Others   int    `json:"others,omitempty"` // dead letters left out, although they have a selected id
	Limited  bool   `json:"-"`                // the scan stopped at Options.Limit
}

// RefusedError returns an error if the export left out messages that it could not decode.
func (o *ExportResult) RefusedError() error {
	if o.Refused == 0 {
		return nil
	}
	return exit.Failed(exit.CodeError, fmt.Errorf("%s not exported: %w", display.Count(o.Refused, "message"), dlq.ErrUnreadable), "those messages are still in the queue")
}

// Export writes the dead letters that match filter as JSON lines, and leaves them in the queue.
// After an error the output is incomplete. The caller should also check RefusedError.
func (c *Client) Export(ctx context.Context, queue string, filter *dlq.Filter, to io.Writer) (ExportResult, error) {
	out := ExportResult{Queue: queue}
	if err := c.resetDeliveryCounts(ctx, queue); err != nil {
		return out, err
	}
	w := bufio.NewWriter(to)
	progress := c.progress(scanTitle)
	scan := &deadScan{queue: queue, filter: filter, choose: chooseMeant}
	scan.show = func(seen, ready int) { progress.Show(seen, ready, "%d written", out.Exported) }
	scan.visit = func(t *amqp.Taking, l *deadLetter) error {
		t.Pass(l.Tag)
		if l.letter.Unreadable {
			out.Refused++
			return nil
		}
		line, err := dlq.Encode(l.Delivery)
		if err != nil {
			return fmt.Errorf("message %q: %w", l.letter.ID, err)
		}
		out.Exported++
		_, err = w.Write(display.Escaped(line)) // the output may go to a terminal
		return err
	}
	s, err := scan.run(ctx, c)
	out.Others = scan.others
	progress.End()
	out.Ready = s.Ready
	out.LookedAt = s.Seen
	out.Limited = s.Limited
	if err = cmp.Or(err, w.Flush()); err != nil { // Flush repeats the error of a write
		return out, err
	}
	return out, s.CheckIDs()
}

// ImportResult is the result of Client.Import, and the JSON output of `dlq import`.
type ImportResult struct {
	Lines    int            `json:"lines"`
	Imported int            `json:"imported"` // confirmed by the broker
	Failed   int            `json:"failed"`
	To       map[string]int `json:"to"` // the number of imported messages by queue
}

// Import publishes total messages, with at least interval between two, and waits for the broker's
// confirms. The result is nil if Import could not connect for publishing.
func (c *Client) Import(ctx context.Context, all iter.Seq2[*broker.Publication, error], total int, interval time.Duration) (*ImportResult, error) {
	m, err := c.newMover(ctx, interval)
	if err != nil {
		return nil, err
	}
	defer m.close()
	out := &ImportResult{Lines: total, To: map[string]int{}}
	unconfirmed := map[uint64]string{} // destination queue by tag
	m.onConfirm = func(tag uint64) error {
		out.To[unconfirmed[tag]]++
		delete(unconfirmed, tag)
		return nil
	}
	progress := c.progress("importing")
	tag := uint64(0)
	for p, readErr := range all {
		if err = readErr; err != nil {
			break
		}
		tag++
		unconfirmed[tag] = p.RoutingKey
		if err = m.publish(ctx, tag, p); err != nil {
			break
		}
		progress.Show(int(tag), total, "%d confirmed", m.confirmed)
	}
	err = m.finish(nil, err)
	progress.End()
	out.Imported = m.confirmed
	out.Failed = m.failed
	return out, err
}
