package topology

import (
	"regexp"
	"strings"

	"github.com/magne-actors/magne-actors/internal/fleet"
)

// OfFleet reports whether the object is one that the instances of a fleet share.
func (o *Object) OfFleet() bool { return o.Name == fleet.Exchange || o.Name == fleet.LeaderQueue }

// fleet adds those objects, which belong to no pool.
func (w *wishes) fleet() error {
	before := len(w.list)
	err := w.topology(fleet.Topology(), "of the fleet", false)
	for _, o := range w.list[before:] {
		o.Pools = nil
	}
	return err
}

// withFleet lets workers and operators have an inbox, and talk by the exchange. Only a worker
// may read the queue that makes a leader.
func withFleet(all []Permission) []Permission {
	inbox := regexp.QuoteMeta(fleet.InboxPrefix) + ".+"
	talk := regexp.QuoteMeta(fleet.Exchange) + `(\..+)?`
	for i := range all {
		switch p := &all[i]; p.Identity {
		case "worker":
			p.Configure, p.Write, p.Read = or(p.Configure, inbox), or(p.Write, talk), or(p.Read, talk+"|"+regexp.QuoteMeta(fleet.LeaderQueue))
		case "operator":
			p.Configure, p.Write, p.Read = or(p.Configure, inbox), or(p.Write, talk), or(p.Read, talk)
			p.For += "; schedule and --all, if it is in fleet.operators"
		}
	}
	return all
}

// or widens what pattern has made.
func or(made, more string) string {
	if made == nothing {
		return pattern([]string{more}, nil)
	}
	return strings.TrimSuffix(made, ")$") + "|" + more + ")$"
}
