package pidbox

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Beat runs Celery's beat (-B) in the sidecar process of one instance of the fleet: the leader, or the
// oldest instance with -B if the leader was started without it.
type Beat struct {
	Node  *Node
	Fleet func() *actors.FleetStatus // must be set before Run is called

	state atomic.Pointer[beatState]
}

type beatState struct {
	detail  string // where beat runs
	problem string // why no periodic task is being sent, or ""
}

// beatRenewal is how often the sidecar process is told whether to run beat. It stops beat by itself if
// it is not told for a while, so that an instance that hangs does not keep sending.
const beatRenewal = time.Second

// Role returns the role under which the instances that can run this beat appear in the fleet.
func (b *Beat) Role() string { return "beat:" + b.Node.App.Remote.Beat }

// beatRunner returns the instance that is to run beat, or why that is not known.
func beatRunner(s *actors.FleetStatus, role string) (fleet.InstanceStatus, error) {
	if s == nil || s.Problem != "" {
		return fleet.InstanceStatus{}, errNoLeader
	}
	able := slices.DeleteFunc(slices.Clone(s.Instances), func(i fleet.InstanceStatus) bool { return !i.HasRole(role) })
	if at := slices.IndexFunc(able, func(i fleet.InstanceStatus) bool { return i.Leads }); at >= 0 {
		return able[at], nil
	}
	if len(able) > 0 {
		return slices.MinFunc(able, func(a, b fleet.InstanceStatus) int {
			return cmp.Or(a.Joined.Compare(b.Joined), strings.Compare(a.ID, b.ID))
		}), nil
	}
	return fleet.InstanceStatus{}, errNoLeader
}

var errNoLeader = errors.New("this instance has no contact with the fleet's leader")

// Run starts and stops beat as the fleet changes, until ctx ends.
func (b *Beat) Run(ctx context.Context) error {
	tick := time.NewTicker(beatRenewal)
	defer tick.Stop()
	for {
		b.renew(ctx)
		select {
		case <-tick.C:
		case <-ctx.Done():
			// Stop beat now, because another instance takes over as soon as this one leaves the fleet.
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
			defer cancel()
			_, _ = b.Node.call(last, "beat", "nowhere") // if this fails, beat ends with the sidecar process
			return nil
		}
	}
}

// renew tells the sidecar process where beat is to run, and records the outcome.
func (b *Beat) renew(ctx context.Context) {
	status := b.Fleet()
	next := beatState{}
	where := "nowhere"
	switch runner, err := beatRunner(status, b.Role()); {
	case errors.Is(err, errNoLeader): // the fleet's own node reports it
		next.detail = "waits for the fleet's leader"
	case err != nil:
		next.problem = err.Error()
	case runner.ID == status.Self:
		where = "here"
		next.detail = "runs here"
	default:
		where = "elsewhere"
		next.detail = "runs on " + runner.Name
	}
	reply, err := b.Node.call(ctx, "beat", where)
	if ctx.Err() != nil {
		return
	}
	if err == nil && where == "here" {
		err = json.Unmarshal(reply, &next.problem)
	}
	if err != nil && where == "here" {
		next.problem = err.Error()
	}
	if old := b.state.Load(); old == nil || old.detail != next.detail || old.problem != next.problem {
		b.state.Store(&next)
		b.Node.Log.Info("the state of Celery's beat has changed", "beat", next.detail, "problem", next.problem)
	}
}

// Inspect shows where beat runs in the supervision tree, and warns if it cannot run.
func (b *Beat) Inspect(n *supervisor.Node) {
	s := b.state.Load()
	if s == nil || n.State != treenode.Up {
		return
	}
	n.Detail = s.detail
	if s.problem != "" {
		n.Warnings = append(n.Warnings, supervisor.Warning{
			Kind: warning.ScheduleFailing, Name: b.Role(), Cause: "Celery's beat sends no periodic tasks: " + s.problem + ".",
			Remedy: "Fix the cause; `magne-actors logs` has the details. Beat then starts by itself.",
		})
	}
}
