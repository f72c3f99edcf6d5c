package throttle

import "time"

// This file lets a pool count a quota with keys somewhere else, where the number of keys is not limited.

func (l Limit) isKeyedQuota() bool { return l.Per != "" && l.isQuota() }

// SkipQuota says whether the gate leaves the starts of a quota with keys to its caller.
func (g *Gate) SkipQuota(skip bool) {
	g.holder.mu.Lock()
	defer g.holder.mu.Unlock()
	g.skipsQuota = skip
}

// Allowance is how many jobs of one key the caller may start in any period.
type Allowance struct {
	Starts int
	Period time.Duration
	Rises  time.Time // when Starts becomes greater; zero if it is the whole limit
}

// Quota returns the allowance of a key, if the limit is a quota with keys. The starts of instances that have left
// the fleet still count, so an upgrade does not reset a quota.
func (g *Gate) Quota(key string) (a Allowance, isQuota bool) {
	g.holder.mu.Lock()
	defer g.holder.mu.Unlock()
	l := g.wholeLimit()
	if !l.isKeyedQuota() {
		return a, false
	}
	a = Allowance{Starts: l.parts()[Starts], Period: l.Period()}
	if !g.skipsQuota {
		return a, true
	}
	for _, grant := range g.holder.departedOf(Scope{Throttle: g.scope.Throttle, Key: key}) {
		a.Starts -= grant.Held[Starts]
		a.Rises = earliest(a.Rises, grant.Until)
	}
	return a, true
}

// departedOf returns the start permits that former members hold for a scope without a pool.
func (h *Holder) departedOf(s Scope) []*Grant {
	if h.departed == nil {
		h.departed = map[Scope][]*Grant{}
		for i := range h.table.Grants {
			if grant := &h.table.Grants[i]; !grant.Until.IsZero() && grant.Held[Starts] > 0 {
				scope := Scope{Throttle: grant.Throttle, Key: grant.Key}
				h.departed[scope] = append(h.departed[scope], grant)
			}
		}
	}
	return h.departed[s]
}
