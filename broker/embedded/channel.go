package embedded

import (
	"context"
	"log/slog"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// channel is an AMQP channel that a client has opened. It implements engine.Out. conn.mu protects its
// fields unless noted otherwise.
type channel struct {
	conn   *conn
	id     uint16
	engine *engine.Channel

	closing   bool // the broker has sent channel.close and awaits close-ok
	content   content
	message   engine.Publish // reused as the argument of Engine.Publish
	lastQueue string         // name of the queue most recently declared on this channel
	confirms  *confirmer     // nil unless the channel is in confirm mode
	seq       uint64         // in confirm mode, the sequence number of the last publish

	// The following fields are protected by conn.out.mu.
	ended     bool                // no more deliveries, confirms or cancels may be sent
	stalled   bool                // the channel is listed in conn.out.stalled
	consumers map[string]struct{} // set of consumer tags
}

// channelFrame handles a frame on any channel other than 0. An error that it returns closes the
// connection; it handles channel errors itself.
func (c *conn) channelFrame(f wire.Frame) error {
	ch := c.channels[f.Channel]
	if ch == nil {
		return c.openChannel(f)
	}
	if ch.closing {
		return ch.closingFrame(f)
	}
	m, err := ch.frame(f)
	if err == nil {
		return nil
	}
	fail, internal := failureOf(err)
	if m != nil {
		fail = fail.withMethod(m)
	}
	if internal {
		c.log.Error("internal error", "channel", ch.id, "err", err)
	}
	if fail.hard() {
		return fail
	}
	ch.fail(fail)
	return nil
}

// openChannel handles the first frame on an unused channel number, which must be channel.open.
func (c *conn) openChannel(f wire.Frame) error {
	if f.Type == wire.FrameHeartbeat {
		return failf(wire.CodeUnexpectedFrame, "heartbeat on channel %d", f.Channel)
	}
	if len(c.channels) >= c.channelMax || int(f.Channel) > c.channelMax {
		return failf(wire.CodeNotAllowed, "number of channels opened (%d) has reached the negotiated channel_max (%d)", len(c.channels), c.channelMax)
	}
	if f.Type != wire.FrameMethod {
		return failf(wire.CodeUnexpectedFrame, "expected method frame, got non method frame instead")
	}
	m, err := wire.ParseMethod(f.Payload)
	if err != nil {
		return atMethod(err, f.Payload)
	}
	if _, ok := m.(*wire.ChannelOpen); !ok {
		return failf(wire.CodeChannelError, "expected 'channel.open'").withMethod(m)
	}
	ch := &channel{conn: c, id: f.Channel}
	ch.engine = c.b.engine.NewChannel(c.owner, ch)
	c.channels[f.Channel] = ch
	c.open.Add(1)
	c.out.method(f.Channel, &wire.ChannelOpenOk{})
	return nil
}

// closingFrame handles a frame after the broker has sent channel.close. It ignores everything except
// channel.close and channel.close-ok.
func (ch *channel) closingFrame(f wire.Frame) error {
	if f.Type != wire.FrameMethod {
		return nil
	}
	m, err := wire.ParseMethod(f.Payload)
	if err != nil {
		return atMethod(err, f.Payload)
	}
	switch m.(type) {
	case *wire.ChannelClose: // the client closed the channel at the same time
		ch.conn.out.method(ch.id, &wire.ChannelCloseOk{})
	case *wire.ChannelCloseOk:
		ch.unregister()
	}
	return nil
}

// frame handles a frame on an open channel. If it fails, it also returns the method that caused the
// error, when there is one.
func (ch *channel) frame(f wire.Frame) (wire.Method, error) {
	switch {
	case ch.content.expected():
		whole, err := ch.content.add(ch, f)
		if err == nil && whole {
			err = ch.publish()
		}
		if err == nil { // the common case: avoid allocating a BasicPublish
			return nil, nil
		}
		return &wire.BasicPublish{}, err
	case f.Type == wire.FrameHeartbeat:
		return nil, failf(wire.CodeUnexpectedFrame, "heartbeat on channel %d", ch.id)
	case f.Type != wire.FrameMethod:
		return nil, failf(wire.CodeUnexpectedFrame, "expected method frame, got non method frame instead")
	}
	m, err := ch.conn.parser.Parse(f.Payload)
	if err != nil {
		return nil, atMethod(err, f.Payload)
	}
	return m, ch.method(m)
}

// end cancels the channel's consumers and requeues its unacked deliveries. No deliveries or confirms
// are sent on the channel afterwards.
func (ch *channel) end() {
	ch.engine.Close()
	ch.conn.partialBytes -= ch.content.size()
	ch.content = content{}
	w := ch.conn.out
	w.mu.Lock()
	defer w.mu.Unlock()
	ch.ended = true
}

// fail closes the channel with an error. The channel stays registered until the client replies with
// channel.close-ok.
func (ch *channel) fail(f *failure) {
	level := slog.LevelWarn
	if f.expected || ch.conn.nc.RemoteAddr() == (pipeAddr{}) { // an in-process client logs the error itself
		level = slog.LevelDebug
	}
	ch.conn.log.Log(context.Background(), level, "channel closed with an error", "channel", ch.id, "user", ch.conn.user, "err", f)
	ch.end()
	ch.closing = true
	ch.conn.out.method(ch.id, f.closeChannel())
}

// close handles channel.close from the client.
func (ch *channel) close() {
	if ch.confirms != nil {
		ch.flushConfirms()
	}
	ch.end()
	ch.conn.out.method(ch.id, &wire.ChannelCloseOk{})
	ch.unregister()
}

func (ch *channel) unregister() {
	delete(ch.conn.channels, ch.id)
	ch.conn.open.Add(-1)
}

// reply sends the reply m, unless the client set the no-wait flag.
func (ch *channel) reply(noWait bool, m wire.Method) {
	if !noWait {
		ch.conn.out.method(ch.id, m)
	}
}

// closeOverdueChannels closes every channel that has a delivery unacked for longer than the consumer
// timeout.
func (c *conn) closeOverdueChannels() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, ch := range c.channels {
		if ch.closing {
			continue
		}
		if timeout, late := ch.engine.Overdue(); late {
			ch.fail(failf(wire.CodePreconditionFailed, "delivery acknowledgement on channel %d timed out. "+
				"Timeout value used: %d ms. This timeout value can be configured, see consumers doc guide to learn more",
				ch.id, timeout.Milliseconds()))
		}
	}
}

// Deliver implements engine.Out. It must not block or call the engine.
func (ch *channel) Deliver(d *engine.Delivery) {
	w := ch.conn.out
	w.mu.Lock()
	defer w.mu.Unlock()
	if ch.ended || w.stopped {
		return
	}
	w.buf = wire.AppendDeliver(w.buf, ch.id, d.ConsumerTag, d.Tag, d.Redelivered, d.Exchange, d.Key)
	w.content(ch, d.Props, d.Body)
	w.work.Signal()
}

// Writable implements engine.Out. It reports whether the connection takes deliveries, and its send
// buffer has room for more.
func (ch *channel) Writable() bool { return !ch.conn.stopping.Load() && !ch.conn.out.full(ch) }

// Cancelled implements engine.Out. It sends basic.cancel if the client supports consumer cancel
// notifications.
func (ch *channel) Cancelled(tag string) {
	w := ch.conn.out
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(ch.consumers, tag)
	if ch.conn.caps.cancelNotify && !ch.ended {
		w.methodLocked(ch.id, &wire.BasicCancel{ConsumerTag: tag, NoWait: true})
	}
}
