package actors

import "time"

// recheckAfter is how soon the router rechecks runs that wait for something other than a worker.
const recheckAfter = 100 * time.Millisecond

// dispatchDue asks the router to check whether a run can start.
type dispatchDue struct{}

func (p *pool) wakeRouter() { p.toRouter(&dispatchDue{}) }

// alarm sends dispatchDue to the router. It uses one timer, however often it is set.
type alarm struct {
	pool  *pool
	timer *time.Timer
	at    time.Time
}

// within makes the alarm fire after wait at the latest.
func (a *alarm) within(wait time.Duration) {
	now := time.Now()
	switch {
	case a.timer == nil:
		a.timer = time.AfterFunc(wait, a.pool.wakeRouter)
	case a.at.After(now) && a.at.Sub(now) <= wait:
		return
	default:
		a.timer.Reset(wait)
	}
	a.at = now.Add(wait)
}
