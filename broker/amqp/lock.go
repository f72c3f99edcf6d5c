package amqp

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

// This file makes the readers of a queue take turns, because each hides the messages that it holds from the others.

const (
	lockPrefix = "magne.v1.lock."
	// delayLockTimeout is how long the reader of a delay queue waits for another one.
	delayLockTimeout = 5 * time.Second
	// lockInterval is the time between two attempts. RabbitMQ logs each refusal.
	lockInterval = 250 * time.Millisecond
	// unlockTimeout limits the release of a lock whose context has ended.
	unlockTimeout = 2 * time.Second
)

// lockOf returns the name of a queue's lock, and how long to wait for it.
func lockOf(queue string) (name string, timeout time.Duration) {
	if suffix, isDelayQueue := strings.CutPrefix(queue, delayExchanges); isDelayQueue {
		return lockPrefix + "delay." + suffix, delayLockTimeout
	}
	sum := sha256.Sum256([]byte(queue)) // the queue's name may already have the maximum length
	return fmt.Sprintf("%squeue.%x", lockPrefix, sum[:16]), deadReadLasts
}

// Lock makes Take, Pick, Peek and Lock of other clients wait for a queue, until unlock is called or the connection
// ends. It does not affect consumers, and the queue need not exist. It waits up to 11 s for another client, or 5 s
// for a delay queue, and then returns an error that wraps ErrLocked. unlock is never nil. It can be called
// more than once, and after ctx has ended.
//
// The lock is an exclusive queue. If the broker refuses that for another reason, such as a missing permission or a
// queue limit, Lock succeeds without it.
func (a *Admin) Lock(ctx context.Context, queue string) (unlock func(), err error) {
	name, timeout := lockOf(queue)
	if _, held := a.locks.Load(name); held { // the first caller releases it
		return func() {}, nil
	}
	err = a.declareLock(ctx, name, timeout)
	if errors.Is(err, ErrLocked) {
		return func() {}, fmt.Errorf("amqp: another client is reading queue %q: %w", queue, ErrLocked)
	}
	if errors.Is(err, ErrLost) {
		return func() {}, err
	}
	if err != nil {
		return func() {}, context.Cause(ctx)
	}
	a.locks.Store(name, true)
	return sync.OnceFunc(func() { a.deleteLock(ctx, name) }), nil
}

func (a *Admin) deleteLock(ctx context.Context, name string) {
	if ctx.Err() != nil { // try would close the connection
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), unlockTimeout)
		defer cancel()
	}
	a.locks.Delete(name)
	_ = a.try(ctx, func(ch *amqp091.Channel) error { // after an error, the lock ends with the connection
		_, err := ch.QueueDelete(name, false, false, false)
		return err
	})
}

// declareLock waits for at most half the time that ctx has left.
func (a *Admin) declareLock(ctx context.Context, name string, timeout time.Duration) error {
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/2)
	}
	for end := time.Now().Add(timeout); ; <-time.After(lockInterval) {
		if err := context.Cause(ctx); err != nil {
			return err
		}
		err := a.step(ctx, newOperation(needsConfigure, "lock a queue"), func(ch *amqp091.Channel) error {
			_, err := ch.QueueDeclare(name, false, false, true, false, amqp091.Table{"x-queue-type": "classic"})
			return err
		})
		if !errors.Is(err, ErrLocked) || !time.Now().Before(end) {
			return err
		}
	}
}

// lockAndCount waits for other readers, and sets Ready and Shared.
func (t *Taking) lockAndCount() error {
	if strings.HasPrefix(t.queue, delayExchanges) { // a command reads up to 105 of them, and most are empty
		q, err := t.ch.QueueDeclarePassive(t.queue, false, false, false, false, nil)
		if err != nil || q.Messages+q.Consumers == 0 {
			return err
		}
	}
	t.lock()
	if t.Shared { // count would wait for the same reader again
		q, err := t.ch.QueueDeclarePassive(t.queue, false, false, false, false, nil)
		t.Ready = q.Messages
		return err
	}
	return t.count()
}

// lock sets Shared if another reader keeps the lock. In a delay queue on RabbitMQ it also ends the fetching, because
// two readers would change the order.
func (t *Taking) lock() {
	if t.releaseLock != nil {
		return
	}
	var err error
	t.releaseLock, err = t.admin.Lock(t.ctx, t.queue)
	if err != nil {
		t.Shared = true
		t.picked = t.delayed != nil
	}
}

func (t *Taking) unlock() {
	if t.releaseLock != nil {
		t.releaseLock()
	}
}
