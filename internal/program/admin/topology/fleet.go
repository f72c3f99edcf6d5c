package topology

import (
	"regexp"
	"strings"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// OfFleet reports whether the object is one that the instances of a fleet share.
func (o *Object) OfFleet() bool { return o.Name == fleet.Exchange || o.Name == fleet.LeaderQueue }

// fleet adds the fleet's exchange and leader queue, which belong to no pool.
func (w *objectSet) fleet() error {
	before := len(w.list)
	err := w.topology(fleet.Topology(), "of the fleet", false)
	for _, o := range w.list[before:] {
		o.Pools = nil
	}
	return err
}

// storeRequests adds the queue on which instances answer requests to the job store.
func (w *objectSet) storeRequests() error {
	return w.queue(amqp.QuorumQueue(jobstore.Queue), jobstore.Queue, false)
}

// withFleet lets the worker and operator users declare an inbox queue and use the fleet's exchange.
// Only the worker user may consume the queue that elects the leader.
func withFleet(all []Permission) []Permission {
	inbox := regexp.QuoteMeta(fleet.InboxPrefix) + ".+"
	talk := regexp.QuoteMeta(fleet.Exchange) + `(\..+)?`
	for i := range all {
		switch p := &all[i]; p.Identity {
		case "worker":
			p.Configure = or(p.Configure, inbox)
			p.Write = or(p.Write, talk)
			p.Read = or(p.Read, talk+"|"+regexp.QuoteMeta(fleet.LeaderQueue))
		case "operator":
			p.Configure = or(p.Configure, inbox)
			p.Write = or(p.Write, talk)
			p.Read = or(p.Read, talk)
			p.For += "; schedule and --all, if it is in fleet.operators"
		}
	}
	return all
}

// or adds the alternative more to a regular expression that pattern returned.
func or(made, more string) string {
	if made == nothing {
		return pattern([]string{more}, nil)
	}
	return strings.TrimSuffix(made, ")$") + "|" + more + ")$"
}
