package server

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/program/appconfig"
	"github.com/magne-actors/magne-actors/internal/program/multiproc"
	"github.com/magne-actors/magne-actors/internal/program/server/pidbox"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/task/codec"
)

// remote is a Celery application of this instance, with its node for Celery's remote control.
type remote struct {
	command   []string          // the command that starts its workers
	pools     []string          // its pools at startup; a reload may change their commands
	queues    []string          // the queues of those pools
	size      int               // what its Python code sees as the worker's concurrency
	node      *pidbox.Node      // nil if remote control is not available
	companion *actors.Companion // the sidecar process of its first pool, or nil if none is needed
	beat      *pidbox.Beat      // nil without -B
}

type remotes []*remote

// withoutNode says what else an application loses if it has no node.
const withoutNode = "its rate limits and queue settings do not apply, and -B does not start beat"

// findRemotes asks each Celery application for its remote control settings, and adds the services
// that answer Celery's commands. It must run before worker processes start, because their host then
// reaps every child process, including the one that is asked here.
func findRemotes(ctx context.Context, stderr io.Writer, in *instance) {
	in.findDeclarations(ctx, stderr)
	var found remotes
	for i := range in.options.Pools {
		p := &in.options.Pools[i]
		if !runsCelery(p) {
			continue
		}
		r := found.of(p)
		if r == nil {
			r = found.newRemote(in.node(ctx, stderr, p), in.log.With("pool", p.Name))
			r.command = p.Process.Spec.Command
			found = append(found, r)
		}
		r.pools = append(r.pools, p.Name)
		r.queues = append(r.queues, p.Queue.Name)
	}
	for _, r := range found {
		r.size = r.concurrency(in.options.Pools)
	}
	in.remotes = found
	in.forks = map[string]*actors.Companion{}
	in.attach(in.options.Pools)
	dialer := in.options.Dialer
	for _, r := range found {
		if n := r.node; n != nil {
			in.options.Services = append(in.options.Services, actors.Service{
				ID: "celery:" + n.Name(), Kind: treenode.Control, Inspect: n.Inspect, Run: func(ctx context.Context) error { return n.Serve(ctx, dialer) },
			})
			r.addBeat(&in.options)
		}
	}
}

// findDeclarations asks the Dramatiq applications how they declare their queues. A Celery application
// reports that together with its remote control settings.
func (in *instance) findDeclarations(ctx context.Context, stderr io.Writer) {
	if in.app != nil {
		in.declarations.Add(in.app, nil)
		return
	}
	in.declarations.AskPools(ctx, stderr, in.options.Pools, func(pool string, err error) {
		in.log.Warn("the application did not report its queues, so they are declared with Dramatiq's defaults", "pool", pool, "err", err)
	}, codec.Dramatiq{App: true})
}

// concurrency returns what -c would be for the application's pools: the tasks of one process with
// threads or gevent, and otherwise the most processes. All pools get the same number, because only
// pools with the same environment can be forked from one import.
func (r *remote) concurrency(pools []actors.Pool) (processes int) {
	counted := map[string]bool{} // the groups of pools that share their processes
	for i := range pools {
		switch p := &pools[i]; {
		case !slices.Contains(r.pools, p.Name):
		case p.Process.Concurrency > 1:
			return p.Process.Concurrency
		case p.Size == nil:
			processes += max(p.Workers, 1)
		case p.Size.Share == "" || !counted[p.Size.Share]:
			processes = processes + p.Size.Max
			counted[p.Size.Share] = true
		}
	}
	return processes
}

// addBeat adds the service that runs Celery's beat, if the application's workers have -B.
func (r *remote) addBeat(o *actors.Options) {
	if r.node.App.Remote.Beat == "" {
		return
	}
	r.beat = &pidbox.Beat{Node: r.node}
	o.Fleet.Join = true
	o.Fleet.Roles = append(o.Fleet.Roles, r.beat.Role())
	o.Services = append(o.Services, actors.Service{ID: "beat:" + r.node.Name(), Kind: treenode.Control, Inspect: r.beat.Inspect, Run: r.beat.Run})
}

// softShutdown returns the longest worker_soft_shutdown_timeout of the applications.
func (r remotes) softShutdown() (longest time.Duration) {
	for _, n := range r.nodes() {
		longest = max(longest, time.Duration(n.App.SoftShutdown*float64(time.Second)))
	}
	return longest
}

// attachForks gives a sidecar process to each Dramatiq application that has fork functions.
func attachForks(pools []actors.Pool, companions map[string]*actors.Companion) {
	attached := map[string]bool{}
	for i := range pools {
		p := &pools[i]
		if p.Codec != (codec.Dramatiq{App: true}) || p.Mode != actors.Process {
			continue
		}
		command := strings.Join(p.Process.Spec.Command, " ")
		if !strings.Contains(command, " --fork-function") || attached[command] {
			continue
		}
		if companions[command] == nil {
			companions[command] = new(actors.Companion)
		}
		p.Companion = companions[command]
		attached[command] = true
	}
}

// attach connects the pools of a configuration to their applications' declarations, sidecar processes and
// remote control nodes.
func (in *instance) attach(pools []actors.Pool) {
	for i := range pools {
		p := &pools[i]
		p.Queue = in.declarations.Apply(p.Queue, p.Codec.Name())
		isDramatiq := p.Codec == codec.Dramatiq{App: true}
		if p.Queue.Topology == nil && (isDramatiq || runsCelery(p)) { // a reload has added it, or its application could not be imported
			p.Queue = appconfig.AcceptExisting(p.Queue, p.Codec.Name())
		}
		if isDramatiq && in.app != nil && p.Process != nil {
			p.Process.Spec.Env = append(slices.Clip(p.Process.Spec.Env), in.app.QueuesVariable())
		}
		if runsCelery(p) {
			p.Process.Spec.Env = slices.Concat(p.Process.Spec.Env, in.declarations.CeleryVariables(&p.Queue, in.remotes.queuesOf(p)))
		}
	}
	in.remotes.attach(pools)
	attachForks(pools, in.forks)
}

func hasCeleryApp(f *config.File) bool {
	return slices.ContainsFunc(f.Pools, func(p config.Pool) bool { return p.App != "" && p.Codec == codec.Celery{}.Name() })
}

func runsCelery(p *actors.Pool) bool {
	return codec.Celery{App: true} == p.Codec && p.Mode == actors.Process
}

// of returns the application of a pool, or nil.
func (r remotes) of(p *actors.Pool) *remote {
	for _, each := range r {
		if slices.Contains(each.pools, p.Name) || slices.Equal(each.command, p.Process.Spec.Command) {
			return each
		}
	}
	return nil
}

// queuesOf returns the queues that the workers of p are told about. The pools that an application had at
// startup get the same list, because only pools with the same environment can be forked from one import.
func (r remotes) queuesOf(p *actors.Pool) []string {
	if app := r.of(p); app != nil && slices.Contains(app.queues, p.Queue.Name) {
		return app.queues
	}
	return []string{p.Queue.Name}
}

// newRemote creates a remote. n is nil if the application did not report its settings.
func (r remotes) newRemote(n *pidbox.Node, log *slog.Logger) *remote {
	next := &remote{node: n}
	if n == nil || n.App.Remote.Companion {
		next.companion = new(actors.Companion)
	}
	if n != nil && slices.ContainsFunc(r.nodes(), func(other *pidbox.Node) bool { return other.Name() == n.Name() }) {
		log.Warn("two applications have the same node name: Celery's remote control reaches the first one", "node", n.Name(),
			"effect", withoutNode, "do", "add -n and another name to process.command")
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

// node returns the remote control node for a pool's application, or nil.
func (in *instance) node(ctx context.Context, stderr io.Writer, p *actors.Pool) *pidbox.Node {
	app := in.app
	if app == nil {
		var err error
		if app, err = in.declarations.AskPool(ctx, stderr, p, in.options.Pools); errors.Is(err, appconfig.ErrOtherUser) {
			in.log.Warn("Celery's remote control will not reach this pool: its workers run as another user", "pool", p.Name,
				"effect", withoutNode, "do", "run magne-actors itself as that user, without process.user and process.group")
		} else if err != nil {
			in.log.Warn("Celery's remote control will not reach this pool: its application did not report its settings", "pool", p.Name, "err", err, "effect", withoutNode)
			return nil
		}
		if app != nil {
			for _, r := range app.Refused(func(name string) string { return lookup(p.Process.Spec.Env, name) }) {
				in.log.Warn("the application uses something that magne-actors does not support", "pool", p.Name, "what", r.What, "do", r.Do)
			}
		}
	}
	if app == nil || app.Remote.Node == "" {
		return nil
	}
	n := pidbox.New(app, in.log)
	if number := multiproc.Number(); number > 0 {
		n.Number(number)
	}
	n.Restore(filepath.Join(filepath.Dir(in.options.CrashDir), "revoked"), brokerOf(in.config))
	return n
}

// brokerOf returns a text that differs between brokers, and has no password.
func brokerOf(f *config.File) string {
	u, err := url.Parse(f.Broker.URL.Reveal())
	if err != nil || u.Host == "" {
		return f.Broker.Embedded.Listen
	}
	return u.Host + u.Path
}

// lookup returns the value of a variable in env, or "".
func lookup(env []string, name string) string {
	for _, v := range env {
		if value, found := strings.CutPrefix(v, name+"="); found {
			return value
		}
	}
	return ""
}

// use connects the nodes to the System before it runs. stop starts a graceful shutdown.
func (r remotes) use(s *actors.System, stop func()) {
	for _, n := range r.nodes() {
		n.System = s
		if !isReplica() {
			n.Stop = stop
		}
	}
	for _, each := range r {
		if each.beat != nil {
			each.beat.Fleet = s.Fleet().Status
		}
	}
}

// revoke tells the nodes that an operator has cancelled a task. If its worker has to be killed, the
// next worker then records the task as revoked.
func (r remotes) revoke(id string) {
	for _, n := range r.nodes() {
		n.Revoke(id)
	}
}

// sharesSoloProcess reports whether the jobs of p run in the process of first, the application's first
// pool. With -P solo, Celery runs the tasks of all queues in one process.
func (r *remote) sharesSoloProcess(p, first *actors.Pool) bool {
	if r.node == nil || r.node.App.Pool != "solo" || p.Size == nil || first.Size == nil {
		return false
	}
	oneAtATime := *p.Size == *first.Size && p.Size.Share != "" && p.Size.Max == 1 && p.Size.Running == 1
	return oneAtATime && appconfig.SameApp(p, first) && slices.Equal(p.Process.Spec.Env, first.Process.Spec.Env) && p.Process.Timeout == first.Process.Timeout
}

// attach lets each node observe the tasks of its pools, tells the workers their concurrency, and gives
// the application's first pool the sidecar process.
func (r remotes) attach(pools []actors.Pool) {
	firstPools := map[*remote]*actors.Pool{}
	for i := range pools {
		p := &pools[i]
		if !runsCelery(p) || r.of(p) == nil {
			continue
		}
		app := r.of(p)
		const size = "MAGNE_CELERY_CONCURRENCY="
		env := slices.DeleteFunc(slices.Clone(p.Process.Spec.Env), func(v string) bool { return strings.HasPrefix(v, size) })
		p.Process.Spec.Env = slices.Concat(env, []string{size + strconv.Itoa(app.size)})
		if first := firstPools[app]; first == nil {
			p.Companion = app.companion
			firstPools[app] = p
		} else if app.sharesSoloProcess(p, first) {
			p.ProcessOf = first.Name
		}
		if app.node != nil {
			app.node.Add(p.Name)
			p.Codec = app.node.Codec(p.Codec)
			p.RateLimits = app.node.RateLimits()
		}
	}
}
