package actors

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/job"
)

// refuse is the verdict on a message that is not run by what its headers ask for, or none.
//
// One that needs what this release does not know is put off, so that a newer instance gets it;
// when it was put off too often it is a dead letter, for the time after the upgrade.
//
// One that is late is dropped, as its publisher has asked. If it was begun in time and has
// failed, its failure is to be seen: then it is a dead letter.
func refuse(p *Retry, d *broker.Delivery, now time.Time) verdict {
	before := pastOf(d)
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

// expired is the verdict on a message that was to begin before a time that has passed, or none. by
// is what in it says so.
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
