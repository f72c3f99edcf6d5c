package pidbox

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
)

// This file tracks tasks, and implements the commands that list them: active, reserved, scheduled and
// registered.

// poolOf returns the pool name in a worker id such as mail/3.
func poolOf(worker string) string {
	pool, _, _ := strings.Cut(worker, "/")
	return pool
}

// Add registers a pool as part of the application. It may be called while Serve runs.
func (n *Node) Add(pool string) { n.own.Store(pool, nil) }

func (n *Node) has(pool string) bool {
	_, found := n.own.Load(pool)
	return found
}

// idOf returns a task's id: the "id" header, or in Celery's protocol 1 the correlation id.
func idOf(headers map[string]any, correlation string) string {
	id, _ := headers["id"].(string)
	return cmp.Or(id, correlation)
}

// each calls visit for every running or waiting task in the application's pools. It skips messages
// whose content type the application refuses.
func (n *Node) each(visit func(id string, t *actors.Taken)) {
	all := n.System.Taken()
	for i := range all {
		if t := &all[i]; n.has(t.Pool) && n.trust(t.Message.ContentType) != refused {
			visit(idOf(t.Message.Headers, t.Message.CorrelationID), t)
		}
	}
}

// active lists the running tasks.
func (n handler) active(_ context.Context, r *request) any {
	list := []any{}
	pids := n.processes()
	n.each(func(_ string, t *actors.Taken) {
		if t.Running != nil {
			list = append(list, n.info(t, pids, r.truth("safe")))
		}
	})
	return list
}

// reserved lists the tasks that wait for a free worker.
func (n handler) reserved(context.Context, *request) any {
	list := []any{}
	later := n.scheduledTasks()
	n.each(func(id string, t *actors.Taken) {
		if _, waits := later[id]; t.Running == nil && !waits {
			list = append(list, n.info(t, nil, false))
		}
	})
	return list
}

func (n handler) queryTask(_ context.Context, r *request) any {
	ids := r.list("ids")
	found := object{}
	pids := n.processes()
	n.each(func(id string, t *actors.Taken) {
		if !slices.Contains(ids, id) {
			return
		}
		state := "reserved"
		if t.Running != nil {
			state = "active"
		}
		found[id] = []any{state, n.info(t, pids, false)}
	})
	return found
}

// info describes a task in the format of Celery's worker.
func (n *Node) info(t *actors.Taken, pids map[string]int, safe bool) object {
	i := n.describe(t.Message, safe)
	if t.Running != nil {
		i["time_start"] = float64(t.Running.Since.UnixMilli()) / 1000
		i["acknowledged"] = t.Early
		if pid, alive := pids[t.Running.Worker]; alive {
			i["worker_pid"] = pid
		} else if n.App.Pool == "solo" && len(pids) == 1 { // the pools of all queues share that process
			i["worker_pid"] = slices.Collect(maps.Values(pids))[0]
		}
	}
	return i
}

// describe returns the fields of info that come from the task's message.
func (n *Node) describe(d *broker.Delivery, safe bool) object {
	name, args, kwargs := contentOf(d)
	if safe || args == nil {
		args = d.Headers["argsrepr"]
		kwargs = d.Headers["kwargsrepr"]
	}
	return object{
		"id": idOf(d.Headers, d.CorrelationID), "name": name, "type": name, "args": args, "kwargs": kwargs, "hostname": n.Name(),
		"time_start": nil, "acknowledged": false, "worker_pid": nil,
		"delivery_info": object{"exchange": d.Exchange, "routing_key": d.RoutingKey, "priority": d.Priority, "redelivered": d.Redelivered},
	}
}

// contentOf returns the task name and arguments in a message. The arguments are nil if the body is
// compressed or not JSON.
func contentOf(d *broker.Delivery) (name string, args, kwargs any) {
	name, _ = d.Headers["task"].(string)
	if d.ContentType != jsonType || d.Headers["compression"] != nil {
		return name, nil, nil
	}
	if name == "" { // protocol 1
		var body struct {
			Task         string
			Args, Kwargs json.RawMessage
		}
		if json.Unmarshal(d.Body, &body) != nil {
			return name, nil, nil
		}
		return body.Task, body.Args, body.Kwargs
	}
	var body []json.RawMessage
	if json.Unmarshal(d.Body, &body) != nil || len(body) < 2 {
		return name, nil, nil
	}
	return name, body[0], body[1]
}

// scheduled is a task that waits for its ETA, in this process or on the broker.
type scheduled struct {
	at        time.Time
	message   *broker.Delivery
	announced bool // its task-received event was sent
}

// hasAnnounced reports whether task-received was sent for the attempt with those headers. A retry has the same id,
// and the entry of an earlier attempt remains if that attempt ran on another instance.
func (s scheduled) hasAnnounced(headers map[string]any) bool {
	return s.announced && fmt.Sprint(s.message.Headers["retries"]) == fmt.Sprint(headers["retries"])
}

const (
	maxScheduled = 10_000
	maxShown     = 16 << 10 // the largest body, in bytes, that is kept for `celery inspect scheduled`
)

// scheduledTasks returns the tasks that wait for their ETA, by id.
func (n *Node) scheduledTasks() map[string]scheduled {
	n.mu.Lock()
	maps.DeleteFunc(n.scheduled, func(_ string, s scheduled) bool { return time.Now().After(s.at) })
	all := maps.Clone(n.scheduled)
	n.mu.Unlock()
	n.each(func(id string, t *actors.Taken) { // add messages that have not been decoded yet, because all workers are busy
		eta, _ := t.Message.Headers["eta"].(string)
		if at, err := time.Parse(time.RFC3339Nano, eta); err == nil && time.Now().Before(at) && t.Running == nil {
			all[id] = scheduled{at: at, message: t.Message}
		}
	})
	return all
}

func (n handler) listScheduled(context.Context, *request) any {
	list := []any{}
	for _, s := range n.scheduledTasks() {
		list = append(list, object{"eta": isoTime(s.at), "priority": 6, "request": n.describe(s.message, false)})
	}
	return list
}

// registered lists the application's task names, each with the requested attributes.
func (n handler) registered(_ context.Context, r *request) any {
	wanted := r.list("taskinfoitems")
	if len(wanted) == 0 {
		wanted = []string{"exchange", "routing_key", "rate_limit"}
	}
	list := []string{}
	for _, name := range slices.Sorted(maps.Keys(n.App.Remote.Tasks)) {
		if strings.HasPrefix(name, "celery.") && !r.truth("builtins") {
			continue
		}
		var shown []string
		for _, w := range wanted {
			if value, set := n.attribute(name, w); set {
				shown = append(shown, w+"="+value)
			}
		}
		if shown != nil {
			name += " [" + strings.Join(shown, " ") + "]"
		}
		list = append(list, name)
	}
	return list
}

// activeQueues lists the queues that are being consumed. For a queue that the application does not
// define, it reports Celery's defaults for that name.
func (n handler) activeQueues(context.Context, *request) any {
	list := []any{}
	for _, p := range n.pools() {
		if p.Suspended {
			continue
		}
		at := slices.IndexFunc(n.App.Remote.Queues, func(q object) bool { return q["name"] == p.Queue })
		if at >= 0 {
			list = append(list, n.App.Remote.Queues[at])
			continue
		}
		list = append(list, object{
			"name": p.Queue, "routing_key": p.Queue, "durable": true, "auto_delete": false, "exclusive": false,
			"exchange": object{"name": p.Queue, "type": "direct", "durable": true, "auto_delete": false},
		})
	}
	return list
}
