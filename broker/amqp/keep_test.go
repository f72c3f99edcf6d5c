package amqp

import (
	"testing"
	"time"
)

// Whatever the policy's time is, the queues are renewed more often than that. Without a policy the
// renewals become rare.
func TestRenewalsFollowTheTestQueue(t *testing.T) {
	const never = 1000 * time.Hour
	for _, expires := range []time.Duration{25 * time.Second, time.Minute, 90 * time.Second, 5 * time.Minute, never} {
		var e expiry
		for ; e.trial() > 0; e.found = e.found || e.trial() >= expires {
			if e.trial() < expires {
				e.survived = e.trial()
			}
			if e.interval() > expires/2 {
				t.Errorf("expires %v: got a renewal every %v", expires, e.interval())
			}
		}
		if expires == never && (e.found || e.interval() != 4*time.Minute) {
			t.Errorf("without a policy: got %+v and a renewal every %v, want every 4 minutes", e, e.interval())
		}
	}
}
