package pidbox

import (
	"cmp"
	"context"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/task"
)

// This file has the codec through which the node sees each task before a worker process does.

// Codec wraps c so that the node sees each task, and can mark it as revoked. A message is decoded
// just before a worker starts it.
func (n *Node) Codec(c task.Codec) task.Codec { return marking{c, n} }

type marking struct {
	task.Codec
	node *Node
}

// Unique is the marker method of codec.Celery. Without it, a pool would not recognize a redelivered
// message.
func (marking) Unique() {}

// BroadcastRevoke is called by a pool with records for the jobs that were cancelled in the job store. Each
// instance stops its own running jobs.
func (c marking) BroadcastRevoke(ctx context.Context, ids []string) error {
	return c.node.Broadcast(ctx, ids, false)
}

// RevokedSince is called by a pool with records, which marks the waiting jobs among them as cancelled.
func (c marking) RevokedSince(t time.Time) []string { return c.node.revoked.since(t) }

// Decode implements [task.Codec].
func (c marking) Decode(r *task.Raw) (*task.Message, error) { return c.decode(r, false) }

// Peek is called by a pool that reads a task which is not starting, for example to find its key for fair queuing.
// Like Decode, it records and announces a task that waits for its ETA.
func (c marking) Peek(r *task.Raw) (*task.Message, error) { return c.decode(r, true) }

func (c marking) decode(r *task.Raw, isPeek bool) (*task.Message, error) {
	m, err := c.Codec.Decode(r)
	if err != nil || m.Published == nil {
		return m, err
	}
	trust := c.node.trust(r.ContentType)
	if trust != refused {
		c.node.beforeStart(m, trust, isPeek)
	}
	if trust != accepted { // a worker reads the message first, and defers it if it is valid
		m.NotBefore = time.Time{}
	}
	return m, nil
}

// Withdraw is called by a pool for a decoded task that its worker process has not started, for example because the
// task before it turned out to be slow. The task waits again, so it is no longer counted.
func (c marking) Withdraw(m *task.Message) {
	n := c.node
	if m.Published == nil || n.trust(m.Published.ContentType) == refused {
		return
	}
	original, err := c.Codec.Decode(m.Published) // m has no NotBefore if it is signed or revoked
	isDue := err == nil && !time.Now().Before(original.NotBefore)
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.started, m.ID)
	if m.Headers[HeaderReceived] != "" {
		n.announced[m.ID] = m.Published.Headers
	}
	if isDue && m.Headers[HeaderRevoked] == "" && n.total[m.Name] > 0 {
		n.total[m.Name]--
	}
}

// HeaderRevoked tells a worker process to record the task as revoked instead of running it.
const HeaderRevoked = "magne-revoked"

// beforeStart is called before a task goes to a worker or begins to wait for its ETA, and for each Peek. It adds the
// headers for revokes, events and time limits, and counts a task that goes to a worker.
func (n *Node) beforeStart(m *task.Message, trust trust, isPeek bool) {
	note := func(header, value string) {
		if m.Headers == nil {
			m.Headers = map[string]string{}
		}
		m.Headers[header] = value
	}
	revoked := n.isRevoked(m.ID, m.Published.Headers, !m.NotBefore.IsZero())
	if revoked {
		note(HeaderRevoked, "true")
		m.NotBefore = time.Time{}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	announced := n.scheduled[m.ID].hasAnnounced(m.Published.Headers) || n.announced[m.ID] != nil
	if n.events.Load() {
		note(HeaderEvents, n.Name())
		if announced {
			note(HeaderReceived, "true")
		}
	}
	if !isPeek {
		delete(n.announced, m.ID)
	}
	if l, set := n.limits[m.Name]; set {
		limit(m, l)
	}
	if !m.NotBefore.IsZero() && time.Now().Before(m.NotBefore) {
		if trust == accepted {
			n.schedule(m)
		}
		return
	}
	delete(n.scheduled, m.ID)
	if isPeek {
		if announced {
			n.announced[m.ID] = m.Published.Headers
		}
		return
	}
	n.noteStarted(m.ID)
	if !revoked {
		n.total[m.Name]++
	}
}

// schedule records that a task waits for its ETA. The caller must hold n.mu.
func (n *Node) schedule(m *task.Message) {
	p := m.Published
	more := cmp.Or(m.Published.Properties, new(task.Properties))
	announced := m.Headers[HeaderReceived] != ""
	if m.Headers[HeaderEvents] != "" && !announced {
		e := received(m.ID, m.Name, p.Headers)
		e["eta"] = isoTime(m.NotBefore) // Celery's protocol 1 has the ETA in the body, not in the headers
		select {
		case n.pendingEvents <- e:
			announced = true
		default:
		}
	}
	if len(n.scheduled) >= maxScheduled {
		return
	}
	d := &broker.Delivery{Exchange: more.Exchange, RoutingKey: more.RoutingKey, Properties: broker.Properties{
		ContentType: p.ContentType, CorrelationID: more.CorrelationID, Headers: p.Headers, Priority: more.Priority,
	}}
	if len(p.Body) <= maxShown {
		d.Body = p.Body
	}
	n.scheduled[m.ID] = scheduled{m.NotBefore, d, announced}
}
