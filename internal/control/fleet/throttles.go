package fleet

import (
	"encoding/json"
	"time"
)

// Throttles is an instance's side of the limits that the fleet keeps together. The fleet carries
// its messages and does not read them. It is called by the goroutine of [Member.Run], and must not
// block; [Member.Changed] has Report called soon.
type Throttles interface {
	// Report is what the instance has and wants, for the Dealer.
	Report(now time.Time) json.RawMessage
	// Heard is told of each word of a leader, at least every 5 s, with the throttles that count.
	Heard(now time.Time, epoch int64, throttles Definitions)
	// Blocked is told each second while the broker blocks publishers, and no leader can be heard.
	Blocked(now time.Time)
	// Given is told what the Dealer of the epoch that was heard last has for this instance.
	Given(now time.Time, parts json.RawMessage)
	// NewDealer is called when the instance begins to lead.
	NewDealer() Dealer
}

// Dealer is the leader's side of them, for one epoch.
type Dealer interface {
	// Reported is told what a member says that has heard of this leader.
	Reported(now time.Time, member string, parts json.RawMessage)
	// Gone is told of a member that has said goodbye, or nothing for 25 s.
	Gone(member string)
	// Deal returns what to send to whom. It is called after each report and each second, once all
	// members of the leader before have reported or are gone.
	Deal(now time.Time, throttles Definitions) map[string]json.RawMessage
}

// parts is what a Dealer has for one member.
type parts struct {
	V     format          `json:"v"`
	Epoch int64           `json:"epoch"`
	Parts json.RawMessage `json:"parts"`
}
