package amqp

import (
	"testing"

	"github.com/magne-actors/magne-actors/broker"
)

func TestARefusedDelayBindingIsToleratedOnlyIfTheDelaysAreForeign(t *testing.T) {
	roles := celeryRoles{queues: []string{"celery"}, exchanges: []string{"tasks"}}
	for _, to := range []string{"celery_delayed_0", "tasks"} {
		binding := &broker.Binding{Exchange: "celery_delayed_1", ToExchange: to}
		for _, foreign := range []bool{false, true} {
			a := &applier{s: &session{d: Dialer{}.withDefaults()}, roles: roles, delaysAreForeign: foreign}
			if err := a.tolerateBinding(binding, broker.ErrForbidden); (err == nil) != foreign {
				t.Errorf("to %s: got %v, want it tolerated: %v", to, err, foreign)
			}
		}
	}
}
