package supervisor

import "slices"

// onRequest starts to carry out an operator's request, unless it was already taken or cancelled.
func (s *supervisor) onRequest(r *request) {
	if !r.taken.CompareAndSwap(false, true) {
		return
	}
	s.lastRequest++
	s.requests[s.lastRequest] = r
	switch ev := r.event(s.lastRequest).(type) {
	case scale:
		s.scale(ev)
	case onChild:
		for key, k := range s.kids {
			if k.node == ev.node {
				s.handle(ev.ev(ev.req, key))
				return
			}
		}
		s.reply(ev.req, errNoChild)
	case evAdd:
		s.add(ev)
	case ping:
		s.reply(int(ev), nil)
	}
}

// scale adds or removes children until the supervisor has the requested number.
func (s *supervisor) scale(ev scale) {
	missing := ev.size - len(s.m.slots())
	if missing <= 0 {
		s.handle(evShrink(ev))
		return
	}
	n := s.inc.node
	kids, err := n.tree.addFromTemplate(n, s.m.free(missing))
	if err != nil {
		s.reply(ev.req, err)
		return
	}
	s.add(evAdd{ev.req, kids})
}

// add passes new children to the machine. A machine that is shutting down or parked rejects them, so
// their nodes are removed from the tree.
func (s *supervisor) add(ev evAdd) {
	if s.m.refusal() != nil {
		s.inc.node.tree.drop(ev.kids...)
	}
	s.handle(ev)
}

func (s *supervisor) reply(req int, err error) {
	s.requests[req].reply <- err
	delete(s.requests, req)
}

// remove forgets a child that has stopped. If the child has an abandoned incarnation that may still
// be running, that counts towards the supervisor's node from now on.
func (s *supervisor) remove(key int) {
	k := s.kids[key]
	if k.timer != nil {
		k.timer.Stop()
	}
	k.node.tree.drop(k.node)
	if k.node.abandoned.Load() > 0 {
		s.removed = append(s.removed, k.node)
	}
	delete(s.kids, key)
	s.changed = true
	s.report(k.node, Event{Type: EventRemoved, Generation: k.node.generation()})
}

// publishChildren makes the current list of children visible to snapshots. It has no effect if this
// supervisor was abandoned and has been replaced.
func (s *supervisor) publishChildren() {
	if !s.changed {
		return
	}
	s.changed = false
	s.removed = slices.DeleteFunc(slices.Clone(s.removed), func(n *node) bool { return n.abandoned.Load() == 0 })
	o := &childList{kids: make([]*node, len(s.m.kids)), removed: s.removed}
	for i, k := range s.m.kids {
		o.kids[i] = s.kids[k.key].node
	}
	if s.inc.node.children.CompareAndSwap(s.published, o) {
		s.published = o
	}
}
