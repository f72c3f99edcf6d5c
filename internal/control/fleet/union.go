package fleet

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"time"
)

// maxMet is how many definitions of one name are remembered when no member has them.
const maxMet = 8

// union is the definitions of all members by name. Where they differ, the one counts that the
// fleet has met last, as long as a member has it. So a deployment changes a definition once,
// however the old instances restart meanwhile, and a rollback changes it back.
type union map[string]definition

type definition struct {
	Def json.RawMessage `json:"def"`
	Met []string        `json:"met"` // digests, in the order in which they were first seen
	// Versions is how many different ones the members have, and Orphaned since when that is none.
	Versions int       `json:"versions"`
	Orphaned time.Time `json:"orphaned,omitzero"`
}

func digest(def json.RawMessage) string {
	sum := sha256.Sum256(def)
	return hex.EncodeToString(sum[:8])
}

// merge brings u up to date with what members offer, and returns those of its definitions that
// are among that. Unless the offers are complete, as after a takeover, it takes nothing back.
func (u union) merge(offers []Definitions, complete bool, now time.Time) (backed Definitions) {
	variants := map[string]Definitions{} // by name, then by digest
	for _, offer := range offers {
		for name, def := range offer {
			variants[name] = made(variants[name])
			variants[name][digest(def)] = def
			if _, known := u[name]; !known {
				u[name] = definition{}
			}
		}
	}
	backed = Definitions{}
	for name, d := range u {
		d.choose(variants[name], complete, now)
		u[name] = d
		if variants[name][digest(d.Def)] != nil {
			backed[name] = d.Def
		} else if !d.Orphaned.IsZero() && now.Sub(d.Orphaned) > forgetAfter {
			delete(u, name)
		}
	}
	return backed
}

func (d *definition) choose(variants Definitions, complete bool, now time.Time) {
	for _, sum := range slices.Sorted(maps.Keys(variants)) {
		if !slices.Contains(d.Met, sum) {
			d.Met = append(d.Met, sum)
		}
	}
	for _, sum := range slices.Backward(d.Met) {
		if variants[sum] != nil {
			d.Def, d.Orphaned = variants[sum], time.Time{}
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
	}
	for len(d.Met) > maxMet+len(variants) {
		oldest := slices.IndexFunc(d.Met, func(sum string) bool { return variants[sum] == nil })
		d.Met = slices.Delete(d.Met, oldest, oldest+1)
	}
}
