package engine

import (
	"bytes"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/routing"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// pickBatch is how many messages Pick examines before it releases the queue's lock for other
// goroutines.
const pickBatch = 10_000

// Pick delivers the ready messages that have one of the given message ids, wherever they are in the
// queue. Other messages keep their positions, and so do picked messages that are requeued.
//
// Celery and Dramatiq set no message id, and have their ids in a header or the body. So Pick also delivers the
// messages without a message id that may contain one of the ids, and the client has to check those.
//
// Pick calls started before the first delivery, unless the queue cannot be used, and then got for
// each message. The rules for Out.Deliver apply to got.
func (ch *Channel) Pick(queue string, ids []string, started func(), got func(*Delivery)) error {
	q, err := ch.e.queueFor(ch.owner, queue)
	if err != nil {
		return err
	}
	if q.isDeleted() {
		return routing.NoQueue(q.name)
	}
	started()
	p := picker{ch: ch, q: q, ids: make(map[string]bool, len(ids)), got: got}
	for _, id := range ids {
		p.ids[id] = true
	}
	p.patterns = patternsOf(ids)
	for i := len(q.byPriority) - 1; i >= 0; i-- {
		for seq := uint64(1); seq > 0 && err == nil; {
			seq, err = p.scanBatch(&q.byPriority[i], seq)
		}
	}
	return err
}

// picker holds the state of one call of Pick.
type picker struct {
	ch       *Channel
	q        *Queue
	ids      map[string]bool
	patterns [][]byte // for mayMatch
	got      func(*Delivery)
	reader   store.Reader
}

// maxPrefilterIDs is the largest number of ids for which mayMatch searches the raw bytes of a stored
// message, so that messages without any of the ids need not be decoded.
const maxPrefilterIDs = 8

// patternsOf returns the ids, and the signs that a message may contain one in compressed or escaped form.
func patternsOf(ids []string) [][]byte {
	patterns := [][]byte{[]byte("gzip"), []byte("deflate")}
	mayBeEscaped := func(c rune) bool { return c < ' ' || c > '~' || strings.ContainsRune(`"\/<>&`, c) }
	if strings.ContainsFunc(strings.Join(ids, ""), mayBeEscaped) {
		patterns = append(patterns, []byte(`\`))
	}
	for _, id := range ids {
		patterns = append(patterns, []byte(id))
	}
	return patterns
}

func (p *picker) mayMatch(raw []byte) bool {
	return len(p.ids) > maxPrefilterIDs || slices.ContainsFunc(p.patterns, func(w []byte) bool { return bytes.Contains(raw, w) })
}

// scanBatch examines up to pickBatch messages, starting at seq, and delivers those that match. It
// returns the sequence number to continue from, or 0 at the end.
func (p *picker) scanBatch(pq *priorityQueue, seq uint64) (next uint64, err error) {
	now := p.q.e.now()
	p.q.mu.Lock()
	defer p.q.unlock()
	if p.q.deleted {
		return 0, nil
	}
	seq = max(seq, pq.base)
	for end := seq + pickBatch; seq < pq.next; seq++ {
		if seq == end {
			return seq, nil
		}
		ent := pq.at(seq)
		if ent == nil || ent.state() != stateReady || ent.isExpired(now) {
			continue
		}
		match, err := p.matches(ent)
		if err == nil && match {
			err = p.deliver(pq, seq, ent, now)
		}
		if err != nil {
			return 0, err
		}
	}
	if pq == &p.q.byPriority[0] { // the last to be scanned
		return 0, p.q.unreadableError() // an unreadable message may have one of the ids
	}
	return 0, nil
}

// matches reports whether a message has one of the requested ids, or may contain one.
func (p *picker) matches(ent *entry) (bool, error) {
	var props, body []byte
	if ent.msg != nil {
		props = ent.msg.props
		body = ent.msg.body
	} else {
		r, err := p.reader.ReadIf(p.q.e.store, ent.loc, p.mayMatch)
		if err != nil {
			return false, errorf(wire.CodeInternalError, "Cannot get a message from %s: %v", routing.QueueText(p.q.name), err)
		}
		if r == nil {
			return false, nil
		}
		props = r.Props
		body = r.Body
	}
	v, err := wire.ViewProperties(props)
	if err == nil && len(v.MessageID) == 0 {
		return p.mayMatch(props) || p.mayMatch(body), nil
	}
	return err == nil && p.ids[string(v.MessageID)], nil
}

func (p *picker) deliver(pq *priorityQueue, seq uint64, ent *entry, now int64) error {
	q := p.q
	q.touch(now)
	q.takeAnywhere(pq, seq, ent)
	ok, err := p.ch.get(q, queuedMessage{pq, seq, ent, ent.msg}, false, now, p.got)
	if ok {
		q.recordDelivery(pq, seq, ent)
	} else {
		q.requeue(pq, seq, ent)
	}
	return err
}

// takeAnywhere marks a ready message as unacked. Unlike take, it works for any position in the queue.
func (c *contents) takeAnywhere(pq *priorityQueue, seq uint64, ent *entry) {
	c.ready--
	c.readyBytes -= int64(ent.size)
	c.unacked++
	c.unackedBytes += int64(ent.size)
	if i := slices.Index(pq.requeued, seq); i >= 0 {
		pq.requeued = slices.Delete(pq.requeued, i, i+1)
		slices.Sort(pq.requeued) // a sorted slice is a valid heap
	}
	pq.ready--
	ent.setState(stateUnacked)
}
