package actors

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
)

// refuse returns the verdict for a message whose headers forbid running it, or the zero verdict.
//
// A message that needs a feature that this release lacks is deferred, so that a newer instance can
// receive it. After too many deferrals it becomes a dead letter, which can be replayed after the
// upgrade.
//
// An expired message is dropped, as its publisher asked. If an earlier attempt has failed, it becomes
// a dead letter instead, so that the failure stays visible.
func refuse(p *Retry, d *broker.Delivery, now time.Time) verdict {
	before := historyOf(d)
	needs, err := job.Needs(d.Headers)
	if err != nil {
		return undecodable(before.attempt, reasonDecode, err)
	}
	if len(needs) > 0 {
		err = fmt.Errorf("the message needs %q (%s), which this release does not know: upgrade it", strings.Join(needs, " "), job.HeaderNeeds)
		v := verdict{attempt: before.attempt, err: err}.snooze(p, before, 0, rand.Float64())
		if v.action == deadLetterIt {
			v.reason = reasonUnsupported
		}
		return v
	}
	expires, err := job.Expires(d.Headers)
	if err != nil {
		return undecodable(before.attempt, reasonDecode, err)
	}
	return expired(d, expires, job.HeaderExpires, now)
}

// expired returns the verdict for a message whose expiry time has passed, or the zero verdict. by
// names the header or format that set the time.
func expired(d *broker.Delivery, expires time.Time, by string, now time.Time) verdict {
	if expires.IsZero() || now.Before(expires) {
		return verdict{}
	}
	err := fmt.Errorf("it was to begin before %s (%s)", expires.Format(time.RFC3339), by)
	if last, ok := d.Headers[headerError].(string); ok {
		return undecodable(attemptOf(d), reasonExpired, fmt.Errorf("%w; its last run: %s", err, last))
	}
	return verdict{action: ackIt, attempt: attemptOf(d), reason: reasonExpired, err: err}
}
