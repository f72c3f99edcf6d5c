package appconfig

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/task"
)

// ErrOtherUser means that an application was not imported, because its workers run as another user.
// Importing it would run its code with the privileges of this process.
var ErrOtherUser = errors.New("its workers run as another user")

// AskPool is like Ask for the application of p, which is one of pools. It also adds the application's
// queues to d. It returns nil if the pool's command is not a Celery or Dramatiq worker.
func (d *Declarations) AskPool(ctx context.Context, stderr io.Writer, p *actors.Pool, pools []actors.Pool) (*App, error) {
	s := &p.Process.Spec
	args := slices.Clone(s.Command)
	at := slices.IndexFunc(args, func(word string) bool { return word == "magne_actors.celery" || word == "magne_actors.dramatiq" }) + 1
	if at == 0 || at == len(args) || args[at] != "worker" {
		return nil, nil
	}
	if s.User+s.Group != "" {
		return nil, ErrOtherUser
	}
	args[at] = "inspect"
	queues := []string{}
	for i := range pools {
		if other := &pools[i]; SameApp(p, other) && other.Forward == "" {
			queues = append(queues, other.Queue.Name)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(p.Process.StartTimeout, time.Minute))
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = s.Dir
	cmd.Env = slices.Concat(s.Env, []string{queuesVariable(queues)})
	app, err := runInspect(cmd, stderr)
	if err == nil {
		app.preferConfigured(pools)
		d.Add(app, queues)
	}
	return app, err
}

// preferConfigured replaces the queues in a.Delays that magne.yaml describes. Every pool of the
// application declares those queues, and the first one decides their arguments.
func (a *App) preferConfigured(pools []actors.Pool) {
	for i := range pools {
		q := &pools[i].Queue
		if theirs := findQueue((*broker.Topology)(&a.Delays), q.Name); theirs != nil && q.Declare == broker.DeclareCreate && !LeftToApp(q, a.Framework) {
			theirs.Durable = q.Durable
			theirs.Args = q.Args
		}
	}
}

// CeleryVariables returns the environment variables with which a Celery worker of the pool with the queue
// q finds out whether it has to declare the delay exchanges itself. They name the queues of its
// application's pools, and the queues whose delay bindings the instance declares before it consumes q.
func (d *Declarations) CeleryVariables(q *broker.Queue, queues []string) []string {
	declared := []string{}
	if q.Declare == broker.DeclareCreate {
		for _, each := range d.queues[q.Name].delays.Queues {
			declared = append(declared, each.Name)
		}
	}
	list, _ := json.Marshal(declared) // cannot fail for strings
	return []string{queuesVariable(queues), "MAGNE_CELERY_DELAYS=" + string(list)}
}

// queuesVariable returns the environment variable that tells the Python package which queues the instance knows.
func queuesVariable(queues []string) string {
	list, _ := json.Marshal(queues) // cannot fail for strings
	return "MAGNE_QUEUES=" + string(list)
}

// QueuesVariable returns the environment variable with which a Dramatiq worker can tell that new code
// declares a queue that a did not have.
func (a *App) QueuesVariable() string {
	var names []string
	for _, q := range a.Queues {
		names = append(names, q.Name)
	}
	return queuesVariable(names)
}

// SameApp reports whether two pools start their workers with the same command in the same directory.
func SameApp(a, b *actors.Pool) bool {
	return a.Process != nil && b.Process != nil && a.Process.Spec.Dir == b.Process.Spec.Dir && slices.Equal(a.Process.Spec.Command, b.Process.Spec.Command)
}

// AskPools calls AskPool once for each application whose pools create their queues and have one of the
// given codecs. It calls failed with the pool of an application that could not be asked.
func (d *Declarations) AskPools(ctx context.Context, stderr io.Writer, pools []actors.Pool, failed func(pool string, err error), codecs ...task.Codec) {
	var asked []*actors.Pool
	for i := range pools {
		p := &pools[i]
		if p.Mode != actors.Process || p.Queue.Declare != broker.DeclareCreate || !slices.Contains(codecs, p.Codec) ||
			slices.ContainsFunc(asked, func(other *actors.Pool) bool { return SameApp(p, other) }) {
			continue
		}
		asked = append(asked, p)
		if _, err := d.AskPool(ctx, stderr, p, pools); err != nil {
			failed(p.Name, err)
		}
	}
}
