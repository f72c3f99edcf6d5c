package credit

import (
	"math"
	"time"
)

const (
	// ShortJob is the longest time for which a job may hold its slot and still cause early claims.
	ShortJob = 200 * time.Millisecond
	// claimLead is how much work is claimed early.
	claimLead = 40 * time.Millisecond
)

// EarlyClaims is the state from which a pool decides how many of its waiting jobs to claim before they have a slot.
type EarlyClaims struct {
	recent float64 // the short jobs that have ended in about the last ShortJob
	at     time.Time
	ended  int // the short jobs since the last batch
}

// AfterShortJob returns the state after a short job has ended, and how many of the next jobs should now have a claim:
// as many as end in 40 ms, and at most one for each slot. That number is 0 until a batch is due.
func (e EarlyClaims) AfterShortJob(now time.Time, slots int) (EarlyClaims, int) {
	decay := math.Exp(-float64(now.Sub(e.at)) / float64(ShortJob))
	next := EarlyClaims{recent: e.recent*decay + 1, at: now, ended: e.ended + 1}
	n := min(int(next.recent*float64(claimLead)/float64(ShortJob)), slots)
	if next.ended < n/4 { // single claims cost a quarter more CPU time on one core
		return next, 0
	}
	next.ended = 0
	return next, n
}
