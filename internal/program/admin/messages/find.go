package messages

import (
	"context"
	"errors"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/dlq"
)

// delayedSearchLimit is how many delayed messages a search reads. It can be higher than
// delayedScanLimit, because a search keeps only the matches.
const delayedSearchLimit = 100_000

// FindDead calls see for each dead letter of a queue that has this id, and changes nothing.
//
// Reading may republish messages to the end of their queue, which keeps their order only if all of
// them are read. FindDead therefore continues after a match, and does not read a queue that is longer
// than the scan limit. It reports that as partial coverage.
func (s Service) FindDead(ctx context.Context, queue, id string, see func(*broker.Delivery, *dlq.Letter)) (Coverage, error) {
	return s.findDead(ctx, queue, id, deadScanLimit, see)
}

func (s Service) findDead(ctx context.Context, queue, id string, limit int, see func(*broker.Delivery, *dlq.Letter)) (cov Coverage, err error) {
	err = s.open(ctx, NoLimit, func(ctx context.Context, c *Client) error {
		counts, err := c.Counts(ctx, queue)
		switch {
		case errors.Is(err, amqp.ErrNoQueue):
			return nil
		case err != nil:
			return err
		case counts.Ready > limit:
			cov.Partial = true
			return nil
		}
		c.only = hasID(id)
		cov, err = c.readDead(ctx, queue, see)
		return err
	})
	return cov, err
}

// FindDelayed calls see for each job in the delay queues that has this id, and changes nothing.
func (s Service) FindDelayed(ctx context.Context, id string, see func(*broker.Delivery, DelayedJob)) (cov Coverage, err error) {
	err = s.open(ctx, delayedSearchLimit, func(ctx context.Context, c *Client) (err error) {
		c.only = hasID(id)
		c.storeFilter = &DelayedFilter{IDs: []string{id}}
		cov, err = c.readDelayedJobs(ctx, see)
		return err
	})
	return cov, err
}

func hasID(id string) func(*broker.Delivery, *dlq.Letter) bool {
	return func(_ *broker.Delivery, l *dlq.Letter) bool { return l.HasID(id) }
}
