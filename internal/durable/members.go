package durable

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
)

// This file decides which members of its gathers a job sends again after a replay or an undone cancellation.

// Resend says how a member is sent again.
type Resend struct {
	Time       int64 // by the database's clock; the member counts as replayed then
	RetrySteps bool
}

// Row returns the row for a member. Its value is the time, and its number is ResendWithRetrySteps or 0.
func (r Resend) Row(member string) Row {
	row := Row{Kind: KindResend, Name: member, At: r.Time, Value: strconv.AppendInt(nil, r.Time, 10)}
	if r.RetrySteps {
		row.Number = ResendWithRetrySteps
	}
	return row
}

// ResendOf is the inverse of [Resend.Row].
func ResendOf(row Row) Resend {
	at, _ := strconv.ParseInt(string(row.Value), 10, 64) // a damaged time undoes no cancellation
	return Resend{Time: at, RetrySteps: row.Number == ResendWithRetrySteps}
}

// Gather is a recorded gather with a member that has not succeeded.
type Gather struct {
	Name string // the prefix of its members' names
	// End is the highest number of a row that existed when the gather ended, or 0 if it has not ended. A step that
	// began later may have handled the outcomes.
	End int
	// Reported is true if the task is known to have got the outcomes.
	Reported bool

	unsuccessful []Row // a member without a row is Open
}

// isEndedBy reports whether r is the end of the gather. Its name lacks the revision and the round.
func (g *Gather) isEndedBy(r Row) bool {
	suffix, ok := strings.CutPrefix(g.Name, r.Name)
	return ok && r.Kind == KindGathered && (suffix == "" || suffix[0] == '@' && strings.Trim(suffix, "@0123456789") == "")
}

// outcome is the part of a member's value that decides about it.
type outcome struct {
	State string `json:"state"`
	Error struct {
		Reason string `json:"reason"`
	} `json:"error"`
}

func outcomeOf(member Row) (o outcome) {
	_ = json.Unmarshal(member.Value, &o) // a member that is open or has timed out has no value
	return o
}

// HasSucceeded reports whether the row of a member has the state done.
func HasSucceeded(member Row) bool {
	// The store writes the state directly after the id. Decoding large results would slow down every run.
	if _, rest, found := strings.Cut(string(member.Value[:min(len(member.Value), 512)]), `","state":"`); found && len(rest) > 5 {
		return strings.HasPrefix(rest, `done"`)
	}
	return outcomeOf(member).State == "done"
}

// UnsuccessfulGathers returns the gathers that have a member which has not succeeded, or not yet.
func UnsuccessfulGathers(rows []Row) (all []Gather) {
	members := map[string]Row{}
	for _, r := range rows {
		if r.Kind == "member" {
			members[r.Name] = r
		}
	}
	for _, r := range rows {
		if r.Kind == "gather" {
			if g := gatherOf(r, members, rows); len(g.unsuccessful) > 0 {
				all = append(all, g)
			}
		}
	}
	return all
}

func gatherOf(begin Row, members map[string]Row, rows []Row) Gather {
	g := Gather{Name: begin.Name}
	count, _ := strconv.Atoi(string(begin.Value)) // a damaged value counts as no members
	var own []Row
	for n := 1; n <= count; n++ {
		m, found := members[Numbered(g.Name, n)]
		if !found {
			m = Row{Kind: "member", Name: Numbered(g.Name, n), Open: true}
		}
		own = append(own, m)
		if !HasSucceeded(m) {
			g.unsuccessful = append(g.unsuccessful, m)
		}
	}
	if len(g.unsuccessful) == 0 || slices.ContainsFunc(own, func(m Row) bool { return m.Open }) {
		return g
	}
	if i := slices.IndexFunc(rows, g.isEndedBy); i >= 0 {
		g.End = rows[i].Number
		g.Reported = true
	} else {
		g.End = endByTime(begin, own, rows)
	}
	return g
}

// endByTime returns Gather.End for a gather without a row for its end.
func endByTime(begin Row, members, rows []Row) int {
	var last int64
	beforeSuspension := true // a member that ends before its parent's suspension is written gets no due time
	for _, m := range members {
		last = max(last, m.At)
		beforeSuspension = beforeSuspension && m.Due == 0
	}
	end := begin.Number
	var later []Row
	for _, r := range rows {
		switch {
		case r.Kind == KindInbox || r.Kind == "signal" && !r.Waited: // its number is its place among the signals
		case r.At <= last:
			end = max(end, r.Number)
		default:
			later = append(later, r)
		}
	}
	slices.SortFunc(later, func(a, b Row) int { return a.Number - b.Number })
	for _, r := range later { // that suspension also records the child jobs that were sent before the gather
		if r.Number > end && (r.Kind != KindSent || !beforeSuspension) {
			break
		}
		end = max(end, r.Number)
	}
	return end
}

// retriedGathers returns the gathers whose members the job sends again.
func (p Replay) retriedGathers(rows []Row) []Gather {
	isNew := p.isNewFor(rows)
	if !isNew && !slices.ContainsFunc(rows, isUndone) {
		return nil
	}
	handled := HandledUpTo(rows)
	retriesAll := p.retriesAll(rows)
	return slices.DeleteFunc(UnsuccessfulGathers(rows), func(g Gather) bool {
		if !isNew && g.Reported { // the cancellation came afterwards
			return true
		}
		return g.End > 0 && g.End <= handled && !retriesAll
	})
}

// isNewFor reports whether this is the first run since a replay. Later runs have the same Count.
// 0.11.0 does not record that it has run a replay, but a gather that began after the replay shows it too.
func (p Replay) isNewFor(rows []Row) bool {
	isSeen := func(r Row) bool {
		return r.Kind == KindReplayed && r.Name == p.ID || r.Kind == "gather" && p.Time > 0 && r.At > p.Time
	}
	return p.SentAgain || p.Count > 0 && !slices.ContainsFunc(rows, isSeen)
}

func isUndone(r Row) bool { return r.Kind == KindUndone }

// Retry is what a replay or an undone cancellation changes about the members of a job.
type Retry struct {
	Members    []string // the names of those that are sent again
	RetrySteps bool     // they get --retry-steps too
	Added      []Row    // to record after their outcomes have been deleted
	Obsolete   []Row    // to delete after that
}

// Retries returns the members that the job sends again. Call it before the rows of Forgets are recorded or deleted.
func (p Replay) Retries(rows []Row) (retry Retry) {
	isNew := p.isNewFor(rows)
	retry.RetrySteps = p.retriesAll(rows)
	for _, g := range p.retriedGathers(rows) {
		for _, m := range g.unsuccessful {
			o := outcomeOf(m)
			isOtherJob := o.Error.Reason == "id_reused" || o.Error.Reason == "replaced" // so is the result under its id
			if !isOtherJob && (isNew || o.State == "" || o.State == "cancelled") {
				retry.Members = append(retry.Members, m.Name)
			}
		}
	}
	if isNew && slices.ContainsFunc(rows, func(r Row) bool { return r.Kind == "gather" }) {
		retry.Added = p.Seen()
	}
	for _, r := range rows {
		if isUndone(r) {
			retry.Obsolete = append(retry.Obsolete, r)
		}
	}
	return retry
}

// Seen returns the row which says that the job has run since its last replay, if it has had one.
func (p Replay) Seen() []Row {
	if p.Count == 0 {
		return nil
	}
	return []Row{Marker(KindReplayed, p.ID, 0)}
}

// KeepsMembers reports whether the job has been replayed and has kept the outcome of a member that has not succeeded,
// because it may have handled that.
func (p Replay) KeepsMembers(rows []Row) bool {
	if p.Count == 0 && !p.SentAgain {
		return false
	}
	handled := HandledUpTo(rows)
	return slices.ContainsFunc(UnsuccessfulGathers(rows), func(g Gather) bool { return g.End > 0 && g.End <= handled })
}
