package fleet

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/clip"
)

// maxMet is how many definitions of one name are remembered when no member has them.
const maxMet = 8

// union holds the schedules or the throttles of all members. If members define one differently,
// the most recently introduced definition wins for as long as a member has it. So a deployment
// changes a definition once, however often old instances restart, and a rollback changes it back.
type union map[string]definition

// definition is the winning definition of one schedule or throttle.
type definition struct {
	Def json.RawMessage `json:"def"`
	Met []string        `json:"met"` // digests, in the order in which they were introduced
	// Versions is how many different definitions the members have. Orphaned is when that became 0.
	Versions int       `json:"versions"`
	Orphaned time.Time `json:"orphaned,omitzero"`
	Conflict
}

// Conflict names the instances that disagree about a schedule or throttle, for people. It is
// empty if they agree, or if the leader is of a release that does not record this.
type Conflict struct {
	DefinedBy string `json:"defined_by,omitempty"` // the instances whose definition is in force
	Overruled string `json:"overruled,omitempty"`  // the instances that have another definition
}

// proposal is one member's definition of a schedule or throttle.
type proposal struct {
	def  json.RawMessage
	from *report
	// reloaded is true if the member has just replaced another definition with this one. That is
	// deliberate, so it introduces the definition again even if the fleet has seen it before.
	reloaded bool
}

// proposals are the definitions of all members, by the key that they have in a union.
type proposals map[string][]proposal

// add adds the definitions of one member, which had the definitions previous until now.
func (p proposals) add(from *report, defs, previous Definitions) {
	for name, def := range defs {
		p[name] = append(p[name], proposal{def, from, previous[name] != nil && !bytes.Equal(previous[name], def)})
	}
}

func digest(def json.RawMessage) string {
	sum := sha256.Sum256(def)
	return hex.EncodeToString(sum[:8])
}

// merge updates u from the proposals, and returns the winning definitions that a member has.
// After a change of leader the proposals are not complete, and merge then withdraws nothing.
func (u union) merge(all proposals, complete bool, now time.Time) (backed Definitions) {
	for key := range all {
		if _, known := u[key]; !known {
			u[key] = definition{}
		}
	}
	backed = Definitions{}
	for key, d := range u {
		d.choose(all[key], complete, now)
		u[key] = d
		if slices.ContainsFunc(all[key], d.is) {
			backed[key] = d.Def
		} else if !d.Orphaned.IsZero() && now.Sub(d.Orphaned) > forgetAfter {
			delete(u, key)
		}
	}
	return backed
}

func (d *definition) is(p proposal) bool { return bytes.Equal(p.def, d.Def) }

func (d *definition) choose(all []proposal, complete bool, now time.Time) {
	variants := d.meet(all)
	for _, sum := range slices.Backward(d.Met) {
		if variants[sum] != nil {
			d.Def = variants[sum]
			d.Orphaned = time.Time{}
			d.Conflict = Conflict{}
			if len(variants) > 1 {
				d.Conflict = d.conflict(all)
			}
			break
		}
		if !complete && sum == digest(d.Def) {
			break // a member that has not reported yet may have it
		}
	}
	if !complete {
		return
	}
	if d.Versions = len(variants); d.Versions == 0 && d.Orphaned.IsZero() {
		d.Orphaned = now
		d.Conflict = Conflict{}
	}
	for len(d.Met) > maxMet+len(variants) {
		oldest := slices.IndexFunc(d.Met, func(sum string) bool { return variants[sum] == nil })
		d.Met = slices.Delete(d.Met, oldest, oldest+1)
	}
}

// meet adds newly introduced definitions to d.Met, and returns the distinct definitions by digest.
func (d *definition) meet(all []proposal) Definitions {
	variants := Definitions{}
	for i, p := range all {
		if i == 0 || !bytes.Equal(p.def, all[i-1].def) { // most members agree, and hashing is slow
			variants[digest(p.def)] = p.def
		}
	}
	for _, sum := range slices.Sorted(maps.Keys(variants)) {
		if !slices.Contains(d.Met, sum) {
			d.Met = append(d.Met, sum)
		}
	}
	for _, p := range all {
		if p.reloaded {
			sum := digest(p.def)
			d.Met = append(slices.DeleteFunc(d.Met, func(other string) bool { return other == sum }), sum)
		}
	}
	return variants
}

func (d *definition) conflict(all []proposal) Conflict {
	var winners, losers []Identity
	for _, p := range all {
		if d.is(p) {
			winners = append(winners, p.from.Identity)
		} else {
			losers = append(losers, p.from.Identity)
		}
	}
	return Conflict{listInstances(winners), listInstances(losers)}
}

// listInstances names the first three instances and counts the rest.
func listInstances(all []Identity) string {
	slices.SortFunc(all, Identity.compare)
	var names []string
	for _, i := range all {
		names = append(names, fmt.Sprintf("%s[%d]", i.Name, i.PID))
	}
	return clip.List(names, 3)
}
