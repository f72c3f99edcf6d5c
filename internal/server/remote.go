package server

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/server/framework"
	"github.com/magne-actors/magne-actors/internal/server/multiproc"
	"github.com/magne-actors/magne-actors/internal/server/pidbox"
	"github.com/magne-actors/magne-actors/task/codec"
)

// remote is a Celery application of this instance, as its remote control sees it.
type remote struct {
	command   []string          // of its workers
	pools     []string          // at the start: a reload may change their command
	node      *pidbox.Node      // nil: remote control does not reach it
	companion *actors.Companion // of the first pool; nil: there is nothing to do for one
}

type remotes []*remote

// findRemotes asks the applications of the pools how they are controlled, and adds the services
// that answer. It is called before worker processes are started: whoever looks after those takes
// the exit status of all others, too.
func findRemotes(ctx context.Context, stderr io.Writer, in *instance) remotes {
	var found remotes
	for i := range in.options.Pools {
		p := &in.options.Pools[i]
		if !runsCelery(p) {
			continue
		}
		r := found.of(p)
		if r == nil {
			r = found.newRemote(in.node(ctx, stderr, p), in.log.With("pool", p.Name))
			r.command, found = p.Process.Spec.Command, append(found, r)
		}
		r.pools = append(r.pools, p.Name)
	}
	found.attach(in.options.Pools)
	dialer := in.options.Dialer
	for _, r := range found {
		if n := r.node; n != nil {
			in.options.Services = append(in.options.Services, actors.Service{
				ID: "celery:" + n.Name(), Kind: "control", Inspect: n.Inspect, Run: func(ctx context.Context) error { return n.Serve(ctx, dialer) },
			})
		}
	}
	return found
}

func runsCelery(p *actors.Pool) bool {
	return codec.Celery{App: true} == p.Codec && p.Mode == actors.Process
}

// of is the application of a pool, or nil.
func (r remotes) of(p *actors.Pool) *remote {
	for _, each := range r {
		if slices.Contains(each.pools, p.Name) || slices.Equal(each.command, p.Process.Spec.Command) {
			return each
		}
	}
	return nil
}

// newRemote is one more application. n is nil for one that has not said what it needs.
func (r remotes) newRemote(n *pidbox.Node, log *slog.Logger) *remote {
	next := &remote{node: n}
	if n == nil || n.App.Remote.Companion {
		next.companion = new(actors.Companion)
	}
	if n != nil && slices.ContainsFunc(r.nodes(), func(other *pidbox.Node) bool { return other.Name() == n.Name() }) {
		log.Warn("two applications have the same node name: Celery's remote control reaches the first one", "node", n.Name(),
			"do", "add -n and another name to process.command")
		next.node = nil
	} else if n != nil && next.companion != nil {
		n.Companion = next.companion
	}
	return next
}

func (r remotes) nodes() (nodes []*pidbox.Node) {
	for _, each := range r {
		if each.node != nil {
			nodes = append(nodes, each.node)
		}
	}
	return nodes
}

// node is that of the application of a pool, or nil.
func (in *instance) node(ctx context.Context, stderr io.Writer, p *actors.Pool) *pidbox.Node {
	app := in.app
	if s := &p.Process.Spec; app == nil && s.User+s.Group != "" { // its code is not to run with our rights
		in.log.Warn("Celery's remote control will not reach this pool: its workers run as another user", "pool", p.Name,
			"do", "run magne-actors itself as that user, without process.user and process.group")
	} else if app == nil {
		ctx, cancel := context.WithTimeout(ctx, cmp.Or(p.Process.StartTimeout, time.Minute))
		defer cancel()
		var err error
		if app, err = framework.AskWorker(ctx, stderr, s.Command, s.Dir, s.Env); err != nil {
			in.log.Warn("Celery's remote control will not reach this pool: its application does not say how", "pool", p.Name, "err", err)
		}
	}
	if app == nil || app.Remote.Node == "" {
		return nil
	}
	n := pidbox.New(app, in.log)
	if number := multiproc.Number(); number > 0 {
		n.Number(number)
	}
	return n
}

// use is called before the system runs. stop has the instance end warm.
func (r remotes) use(s *actors.System, stop func()) {
	for _, n := range r.nodes() {
		if n.System = s; !isCopy() {
			n.Stop = stop
		}
	}
}

// revoke has the nodes know of a task that an operator cancels: if its worker has to be killed,
// the next one notes that it was revoked.
func (r remotes) revoke(id string) {
	for _, n := range r.nodes() {
		n.Revoke(id)
	}
}

// attach has the nodes see the tasks of their pools, and the first of these keep the companion.
func (r remotes) attach(pools []actors.Pool) {
	accompanied := map[*remote]bool{}
	for i := range pools {
		p := &pools[i]
		if !runsCelery(p) || r.of(p) == nil {
			continue
		}
		app := r.of(p)
		if !accompanied[app] {
			p.Companion, accompanied[app] = app.companion, true
		}
		if app.node != nil {
			app.node.Add(p.Name)
			p.Codec = app.node.Codec(p.Codec)
		}
	}
}
