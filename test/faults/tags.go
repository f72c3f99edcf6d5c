package faults

// Wire counts the deliveries and settlements that the proxy saw on all connections of an instance. A
// delivery tag is valid only on the AMQP channel that it was delivered on.
type Wire struct {
	Delivered int `json:"delivered"` // basic.deliver and basic.get-ok frames
	Settled   int `json:"settled"`   // deliveries that were acked, nacked or rejected
	// Twice counts deliveries that were settled again on their channel.
	Twice int `json:"settled_twice"`
	// Foreign counts settlements of a tag that was never delivered on that channel, such as a tag
	// from a channel that has since been closed.
	Foreign int `json:"settled_foreign"`
	// Refused counts channels that the broker closed with code 406, which is its response to an
	// unknown delivery tag.
	Refused int `json:"closed_406"`
	// Garbled counts connections whose bytes stopped being valid AMQP.
	Garbled int `json:"garbled"`
}

// plus is the sum of two counts.
func (w Wire) plus(v Wire) Wire {
	w.Delivered += v.Delivered
	w.Settled += v.Settled
	w.Twice += v.Twice
	w.Foreign += v.Foreign
	w.Refused += v.Refused
	w.Garbled += v.Garbled
	return w
}

// tags tracks the unsettled deliveries of one AMQP channel.
type tags struct {
	last uint64              // newest delivery tag
	open map[uint64]struct{} // delivered and not settled
	low  uint64              // all lower tags are settled
}

func newTags() *tags { return &tags{open: map[uint64]struct{}{}, low: 1} }

func (t *tags) deliver(tag uint64, w *Wire) {
	w.Delivered++
	t.last = max(t.last, tag)
	t.open[tag] = struct{}{}
}

// settle records one ack, nack or reject. With multiple, it settles all open deliveries up to tag, or
// all of them if tag is 0. As in RabbitMQ, a non-zero tag must itself still be open.
func (t *tags) settle(tag uint64, multiple bool, w *Wire) {
	if multiple && tag == 0 {
		tag = t.last
	} else if _, open := t.open[tag]; !open {
		if tag == 0 || tag > t.last {
			w.Foreign++
		} else {
			w.Twice++
		}
	}
	if !multiple {
		if _, open := t.open[tag]; open {
			delete(t.open, tag)
			w.Settled++
		}
		return
	}
	for ; t.low <= min(tag, t.last); t.low++ {
		if _, open := t.open[t.low]; open {
			delete(t.open, t.low)
			w.Settled++
		}
	}
}
