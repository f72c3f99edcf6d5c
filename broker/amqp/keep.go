package amqp

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/chans"
)

// A policy with the key expires deletes a queue that has been unused for that long, even if it holds
// messages. A client can neither see nor override the policy. Declaring a quorum queue again does not
// count as use (rabbitmq-server issue 5894), and in AMQP 0-9-1 everything that does count delivers a
// message, which uses up its delivery limit. So Keep renews a queue by attaching a receiver that has
// no credit, over AMQP 1.0, and detaching it again. That sends no message, so it works during an alarm.
//
// Each renewal writes to the queue's log, so it should be as rare as the policy allows. Keep finds out
// how rare by leaving an empty test queue unused for longer and longer.

const (
	minRenewal   = 10 * time.Second
	firstTrial   = time.Minute // also the age of the session at which the test queue is declared
	maxRenewal   = 4 * time.Minute
	renewTimeout = time.Minute
	// renewalLasts is how long a renewal may appear as a consumer of its queue. It usually takes a few
	// milliseconds.
	renewalLasts = time.Second
	// deadReadLasts is longer than the 10 s for which the monitor of an instance may read a dead-letter queue.
	deadReadLasts = 11 * time.Second
)

// isRenewed reports whether instances renew queues on this broker.
func (c *connection) isRenewed() bool {
	product, _ := c.Properties["product"].(string)
	version, _ := c.Properties["version"].(string)
	return product == rabbitMQ && atLeast(version, [2]int{4, 0})
}

// countAfterRenewal returns the counts of a queue. If it has consumers that may be instances, it waits for them
// to leave, for at most half the time that ctx has left.
func (a *Admin) countAfterRenewal(ctx context.Context, ch *amqp091.Channel, queue string) (amqp091.Queue, error) {
	wait := a.instancesStay(queue)
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/2)
	}
	hadConsumers := false
	for end := time.Now().Add(wait); ; <-time.After(10 * time.Millisecond) {
		asked := time.Now()
		q, err := ch.QueueDeclarePassive(queue, false, false, false, false, nil)
		unreliable := q.Messages == 0 && time.Since(asked) >= 250*time.Millisecond // see countByGet
		hadConsumers = q.Consumers > 0 || hadConsumers && unreliable
		if err != nil || !hadConsumers || !time.Now().Before(end) {
			if hadConsumers && wait == deadReadLasts { // such as a shovel, which may read all dead-letter queues
				a.hasOtherReader.Store(true)
			}
			return q, err
		}
	}
}

// instancesStay returns how long an instance may count as a consumer of a queue whose jobs it does not run.
func (a *Admin) instancesStay(queue string) time.Duration {
	isDead := strings.HasPrefix(queue, DeadExchange+".") || strings.HasSuffix(queue, ".XQ")
	switch {
	case isDead && !a.hasOtherReader.Load():
		return deadReadLasts
	case a.connection.isRenewed():
		return cmp.Or(a.renewalLasts, renewalLasts)
	}
	return 0
}

// expiry is what is known about how long the broker keeps an unused queue.
type expiry struct {
	survived time.Duration // the longest time for which it has kept the test queue
}

// interval returns the time between two renewals.
func (e expiry) interval() time.Duration { return min(max(minRenewal, e.survived/2), maxRenewal) }

// trial returns how long to leave the test queue unused next. A trial that the queue did not survive is
// repeated, which shows when the policy has been corrected.
func (e expiry) trial() time.Duration { return max(firstTrial, 2*e.survived) }

// keeper is the state of one call of Keep.
type keeper struct {
	s         *session
	expiry    expiry
	test      string          // name of the test queue; "" unless it is declared
	used      time.Time       // when the test queue was last used
	renewed   map[string]bool // the queues that have existed during this session
	forbidden map[string]bool // the groups that the user may not read, by their first queue
	failed    bool            // the last round has failed, which is logged once
}

var _ broker.Keeper = (*session)(nil)

// Keep implements [broker.Keeper]. It returns immediately unless the broker is RabbitMQ 4.0 or later:
// older releases need a plugin for AMQP 1.0, and the embedded broker has no policies.
func (s *session) Keep(ctx context.Context, list func() []broker.Unconsumed) {
	if !s.connection.isRenewed() {
		return
	}
	k := &keeper{s: s, used: time.Now(), renewed: map[string]bool{}, forbidden: map[string]bool{}}
	for {
		select {
		case <-time.After(k.expiry.interval()):
		case <-ctx.Done():
			return
		case <-s.done:
			return
		}
		err := k.renew(ctx, list())
		if err != nil && !k.failed && ctx.Err() == nil && !chans.IsClosed(s.done) {
			s.d.Logger.Warn("cannot mark the queues without a consumer as used: a policy with expires would delete them with their messages", "err", err,
				"do", "set the policy that `magne-actors topology policy` prints")
		}
		k.failed = err != nil
		if trial := k.expiry.trial(); time.Since(k.used) >= trial {
			k.endTrial(trial)
		}
	}
}

// UnusedQueuesExpire returns the time within which the broker has deleted Keep's test queue, or 0 if it
// has kept the queue.
func (s *session) UnusedQueuesExpire() time.Duration { return time.Duration(s.expiresAfter.Load()) }

// renew resets the idle time of all the queues.
func (k *keeper) renew(ctx context.Context, groups []broker.Unconsumed) error {
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	c, err := k.s.d.dialAMQP10(ctx, "keep")
	if err != nil {
		return err
	}
	defer c.close()
	var errs []error
	for _, g := range groups {
		errs = append(errs, k.renewGroup(ctx, c, g.Queues))
	}
	return errors.Join(errs...)
}

func (k *keeper) renewGroup(ctx context.Context, c *amqp10, queues []string) error {
	if len(queues) == 0 || k.forbidden[queues[0]] {
		return nil
	}
	for _, queue := range queues {
		switch err := c.attachAndDetach(ctx, queue); {
		case err == nil:
			k.renewed[queue] = true
		case errors.Is(err, broker.ErrForbidden):
			k.s.d.Logger.Info("this user may not read a queue, so it cannot keep a policy with expires from deleting it", "queue", queue)
			k.forbidden[queues[0]] = true
			return nil
		case !errors.Is(err, broker.ErrTopology):
			return err
		case !k.renewed[queue]: // neither this queue nor the later ones have been needed yet
			return nil
		}
	}
	return nil
}

// endTrial checks whether the test queue has lasted for the trial, and starts the next trial. The queue
// is exclusive, so it ends with the session.
func (k *keeper) endTrial(trial time.Duration) {
	k.used = time.Now()
	if k.test != "" {
		k.checkTestQueue(trial)
	}
	if k.test != "" {
		return
	}
	name := "magne.v1.unused." + rand.Text()
	err := declaration{s: k.s}.step(newOperation(needsConfigure, "declare the test queue"), func(ch *amqp091.Channel) error {
		_, err := ch.QueueDeclare(name, false, false, true, false, nil)
		return err
	})
	if err == nil {
		k.test = name
	} else if k.s.UnusedQueuesExpire() == 0 { // nothing can be learned without the queue, so assume a usual policy
		k.expiry.survived = max(trial, 2*maxRenewal)
	}
}

// checkTestQueue records whether the test queue still exists. The check counts as use of the queue.
func (k *keeper) checkTestQueue(trial time.Duration) {
	err := declaration{s: k.s}.step(newOperation(needsConfigure, "check the test queue"), func(ch *amqp091.Channel) error {
		_, err := ch.QueueDeclarePassive(k.test, false, false, true, false, nil)
		return err
	})
	if err == nil {
		k.expiry.survived = trial
		k.s.expiresAfter.Store(0)
	} else if errors.Is(err, broker.ErrTopology) {
		k.test = ""
		if k.s.expiresAfter.Swap(int64(trial)) == 0 {
			k.s.d.Logger.Error("a policy deletes unused queues: delayed jobs and dead letters are lost when no instance runs for that long", "after_at_most", trial,
				"do", "set the policy that `magne-actors topology policy` prints")
		}
	}
}
