package embedded

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// Faults injects failures into a broker, for testing its clients. Pass a pointer to a zero Faults in
// Options.Faults, to one broker at a time. Its methods may be called at any time. While no broker is
// open they do nothing, except that DelayConfirms and BlockPublishers take effect on the next broker.
type Faults struct {
	delay atomic.Int64 // confirm delay, as a time.Duration

	mu     sync.Mutex
	broker *Broker
	block  uint64 // counts calls of BlockPublishers; only the latest call can unblock
	reason string
}

func (f *Faults) attach(b *Broker) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.broker = b
	if f.reason != "" {
		b.setAlarm(alarmFault, f.reason)
	}
}

func (f *Faults) detach() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.broker = nil
}

// target returns the attached broker, or nil if none is open.
func (f *Faults) target() *Broker {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.broker
}

func (f *Faults) connections() []*conn {
	if b := f.target(); b != nil {
		return b.connections()
	}
	return nil
}

// DropConnections closes the socket of every connection without sending connection.close. It returns
// the number of connections dropped.
func (f *Faults) DropConnections() int {
	n := 0
	for _, c := range f.connections() {
		if c.drop() {
			n++
		}
	}
	return n
}

// CloseConnections closes the connections for which match returns true, with 320 CONNECTION_FORCED
// and the given reason, as an administrator would. It returns the number of connections closed. match
// must not call the broker.
func (f *Faults) CloseConnections(reason string, match func(ConnectionStatus) bool) int {
	n := 0
	for _, c := range f.connections() {
		if match(c.status()) && c.forceClose(failf(wire.CodeConnectionForced, "%s", reason)) {
			n++
		}
	}
	return n
}

// CancelConsumers cancels all consumers of a queue, as deleting the queue would, and returns their
// number. Clients that support consumer cancel notifications receive basic.cancel.
func (f *Faults) CancelConsumers(queue string) int {
	if b := f.target(); b != nil {
		return b.engine.CancelConsumers(queue)
	}
	return 0
}

// BlockPublishers blocks publishers as a full disk would: a connection that publishes is sent the
// reason and is no longer read. The block lasts until unblock is called. A later call of
// BlockPublishers replaces the reason, and the earlier unblock function then does nothing.
func (f *Faults) BlockPublishers(reason string) (unblock func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.block++
	mine := f.block
	f.setReason(cmp.Or(reason, "fault"))
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.block == mine {
			f.setReason("")
		}
	}
}

func (f *Faults) setReason(reason string) {
	f.reason = reason
	if f.broker != nil {
		f.broker.setAlarm(alarmFault, reason)
	}
}

// DelayConfirms delays every later publisher confirm by d. A d of 0 turns the delay off.
func (f *Faults) DelayConfirms(d time.Duration) { f.delay.Store(int64(d)) }

func (f *Faults) confirmDelay() time.Duration { return time.Duration(f.delay.Load()) }

// CloseChannels closes every channel of every connection with a reply code and text, such as 406 and
// "by a test", and returns the number of channels. If the code is a connection error, such as 541, it
// closes their connections instead.
func (f *Faults) CloseChannels(code uint16, text string) int {
	n := 0
	for _, c := range f.connections() {
		n += c.failChannels(code, text)
	}
	return n
}

func (c *conn) failChannels(code uint16, text string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := 0
	for _, ch := range c.channels {
		if ch.closing {
			continue
		}
		n++
		if wire.HardError(code) {
			continue
		}
		ch.fail(failf(code, "%s", text))
	}
	if n > 0 && wire.HardError(code) {
		c.fail(failf(code, "%s", text))
	}
	return n
}
