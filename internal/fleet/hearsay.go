package fleet

import (
	"errors"

	"github.com/magne-actors/magne-actors/broker"
)

// A new instance that hears no leader asks the others for their copies of the state. Otherwise it
// would consume a paused queue for as long as a leader hangs. It takes only what is kept from
// them: hearsay is no sign that anybody leads.
const (
	kindQuestion = "question"
	kindHearsay  = "hearsay"
)

func (s *session) askAround() {
	if s.copy.Epoch == 0 && s.hearsay == nil && !s.leaving {
		p := message(kindQuestion, keyAll, nil)
		p.ReplyTo = s.id
		s.out.post(p)
	}
}

func (s *session) onQuestion(d *broker.Delivery) error {
	if !isID(d.ReplyTo) {
		return errors.New("it does not say whom to answer")
	}
	if s.copy.Epoch > 0 {
		s.out.post(message(kindHearsay, d.ReplyTo, encode(&state{version: s.copy.version, Kept: s.copy.Kept})))
	}
	return nil
}

func (s *session) onHearsay(d *broker.Delivery) error {
	heard, err := readState(d.Body)
	if err == nil && (s.hearsay == nil || heard.after(s.hearsay.version)) {
		s.hearsay = heard
		s.keep()
	}
	return err
}

// keep tells the instance the best that is known.
func (m *Member) keep() {
	best := m.copy
	if best.Epoch == 0 && m.hearsay != nil {
		best = m.hearsay
	}
	m.opts.Instance.Keep(best.Kept)
}
