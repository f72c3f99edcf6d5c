package jobrecord

import (
	"errors"
	"time"
)

// KindHold is the kind in jobstore.Record.WaitsFor of a job whose key is held. The name is that of the throttle.
const KindHold = "hold"

// MaxHolds is how many keys can be held. Each instance keeps them in memory, and one reply lists them.
const MaxHolds = 5000

// RefreshHoldsEvery is how often an instance looks for changed holds.
const RefreshHoldsEvery = time.Second

// HoldScope identifies one key of a throttle. It contains no spaces.
type HoldScope string

// NewHoldScope returns the scope of a key, given the hash by which throttles know that key.
func NewHoldScope(throttle, keyHash string) HoldScope {
	return HoldScope(LimitHash(throttle) + keyHash)
}

// KeyHash returns the hash of the key.
func (s HoldScope) KeyHash() string { return string(s[min(groupPart-2, len(s)):]) }

// Hold keeps the jobs with one key of a throttle from starting.
type Hold struct {
	Scope         HoldScope
	Throttle, Key string // the key as the caller has given it
	Until         time.Time
}

// HoldChange replaces the hold of a key.
type HoldChange struct {
	Scope         HoldScope
	Throttle, Key string
	For           time.Duration // 0 releases the key
	Expires       time.Time     // when its caller stops waiting, or zero
	SentBy        time.Time     // the request had been sent by then, according to its timestamp; zero if it has none
}

// HoldsVersion changes whenever a hold begins, changes or ends.
type HoldsVersion struct{ Count, Sum int64 }

// ErrLateHold means that a HoldChange was not applied, because that could undo a later one.
var ErrLateHold = errors.New("the request has arrived too late, and could undo a later call for this key: " +
	"call again if it is still needed, and check that the sender's clock is not behind")
