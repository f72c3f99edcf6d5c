package embedded

import (
	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// publish passes a completely received message to the engine. The engine confirms the messages that
// it routes. If no queue matched, publish itself returns the message, if it is mandatory, and then
// confirms it.
func (ch *channel) publish() error {
	c := &ch.content
	body := c.body
	buffer := c.buffer
	c.body = nil
	c.buffer = nil
	if c.immediate {
		return failf(wire.CodeNotImplemented, "immediate=true")
	}
	var confirms engine.Confirmer
	if ch.confirms != nil {
		confirms = ch.confirms
		ch.seq++
		ch.confirms.publish()
	}
	p := &ch.message
	*p = engine.Publish{Exchange: c.exchange, Key: c.key, Props: c.props, Body: body, Buffer: buffer, Channel: ch.engine}
	routed, err := ch.conn.b.engine.Publish(p, confirms, ch.seq, ch.conn.user)
	defer func() { *p = engine.Publish{} }() // do not keep the body alive through the reused struct
	if err != nil || routed {
		return err
	}
	if c.mandatory {
		ch.returnMessage(p)
	}
	if ch.confirms != nil {
		ch.confirms.Confirmed(ch.seq, true)
	}
	return nil
}

// returnMessage sends an unroutable message back to its publisher with basic.return.
func (ch *channel) returnMessage(p *engine.Publish) {
	w := ch.conn.out
	w.mu.Lock()
	defer w.mu.Unlock()
	before := len(w.buf)
	w.buf = wire.AppendReturn(w.buf, ch.id, wire.CodeNoRoute, "NO_ROUTE", p.Exchange, p.Key)
	w.replyContent(ch, p.Props, p.Body)
	w.countReply(before)
}

// confirmSelect puts the channel in publisher confirm mode.
func (ch *channel) confirmSelect(m *wire.ConfirmSelect) error {
	if ch.confirms == nil {
		ch.confirms = newConfirmer(ch, ch.conn.b.o.Faults.confirmDelay)
	}
	ch.reply(m.NoWait, &wire.ConfirmSelectOk{})
	return nil
}
