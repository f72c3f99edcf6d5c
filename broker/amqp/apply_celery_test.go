package amqp

import (
	"testing"

	"github.com/magne-actors/magne-actors/broker"
)

func TestARefusedDelayBindingIsToleratedOnlyIfTheDelaysAreForeign(t *testing.T) {
	binding := &broker.Binding{Exchange: "celery_delayed_1", ToExchange: "celery_delayed_0"}
	for _, foreign := range []bool{false, true} {
		a := &applier{s: &session{d: Dialer{}.withDefaults()}, roles: celeryRoles{queues: []string{"celery"}}, delaysAreForeign: foreign}
		if err := a.tolerateBinding(binding, broker.ErrForbidden); (err == nil) != foreign {
			t.Errorf("got %v, want it tolerated: %v", err, foreign)
		}
	}
}
