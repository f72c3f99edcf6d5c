package pidbox

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
)

// This file is about events for monitors. Those of tasks come from the worker processes, which
// are told to send them; those of the worker, and of tasks that wait, from here.

// HeaderEvents has a worker process send events about the task, from the node of that name.
const HeaderEvents = "magne-events"

// beat is how often a monitor hears that the worker lives.
const beat = 2 * time.Second

// maxNews is how many events of tasks may wait to be sent; more are lost, as without a broker.
const maxNews = 1000

// tell publishes an event.
func (n *Node) tell(ctx context.Context, s broker.Session, e object) {
	kind, _ := e["type"].(string)
	now := time.Now()
	_, east := now.Zone()
	maps.Copy(e, object{"hostname": n.Name(), "timestamp": float64(now.UnixMicro()) / 1e6, "pid": os.Getpid(), "clock": n.clock.Add(1), "utcoffset": -east / 3600})
	body, err := json.Marshal(e)
	if err == nil {
		err = publish(ctx, s, &broker.Publication{
			Exchange: n.App.EventExchange, RoutingKey: strings.Replace(kind, "-", ".", 1), Body: body,
			Properties: broker.Properties{ContentType: jsonType, ContentEncoding: "utf-8", Headers: map[string]any{"hostname": n.Name()}},
		})
	}
	if err != nil {
		n.Log.Debug("monitors do not hear of this worker", "event", kind, "err", err)
	}
}

// HeaderReceived tells a worker process that monitors know of the task already.
const HeaderReceived = "magne-received"

// received is the event for a task that waits, which no worker process has seen.
func received(id, name string, h map[string]any) object {
	shadow, _ := h["shadow"].(string)
	return object{
		"type": "task-received", "uuid": id, "name": cmp.Or(shadow, name), "args": h["argsrepr"], "kwargs": h["kwargsrepr"],
		"root_id": h["root_id"], "parent_id": h["parent_id"], "retries": h["retries"], "eta": h["eta"], "expires": h["expires"],
	}
}

// waiting are the events for tasks that wait for a worker, and did not the last time. A task
// that need not wait costs nothing here: its worker process tells of it.
func (n *Node) waiting() (events []object) {
	now := map[string]map[string]any{}
	if n.events.Load() {
		n.each(func(id string, t *actors.Taken) {
			if t.Running == nil && t.Message.Headers["task"] != nil { // with protocol 1 only the body has the name
				now[id] = t.Message.Headers
			}
		})
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for id, headers := range now {
		if _, waited := n.scheduled[id]; n.told[id] == nil && !waited {
			name, _ := headers["task"].(string)
			events = append(events, received(id, name, headers))
		}
	}
	n.told = now
	return events
}

// isoTime is a time as Python writes it.
func isoTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000000+00:00") }

// event is one of the worker: online, heartbeat or offline.
func (n *Node) event(what string) object {
	active, processed := 0, int64(0)
	for _, t := range n.System.Taken() {
		if t.Running != nil && n.has(t.Pool) {
			active++
		}
	}
	n.mu.Lock()
	for _, count := range n.total {
		processed += count
	}
	n.mu.Unlock()
	return object{
		"type": "worker-" + what, "freq": beat.Seconds(), "sw_ident": "magne-actors", "sw_ver": n.App.Version, "sw_sys": system(),
		"active": active, "processed": processed, "loadavg": loadAverage(),
	}
}

// system is the name of the operating system as Python has it.
func system() string {
	if name, known := map[string]string{"linux": "Linux", "darwin": "Darwin", "freebsd": "FreeBSD", "windows": "Windows"}[runtime.GOOS]; known {
		return name
	}
	return runtime.GOOS
}

// loadAverage is that of the machine, or zeros where it is not told.
func loadAverage() (load [3]float64) {
	text, err := os.ReadFile("/proc/loadavg")
	if err == nil {
		_, _ = fmt.Sscan(string(text), &load[0], &load[1], &load[2])
	}
	return load
}

// beat asks for a heartbeat at once.
func (n *Node) beat() {
	select {
	case n.beats <- struct{}{}:
	default:
	}
}

func (n panel) heartbeat(context.Context, *request) any {
	n.beat()
	return nil
}

func (n panel) enableEvents(context.Context, *request) any {
	if n.events.Swap(true) {
		return ok("task events already enabled")
	}
	return ok("task events enabled")
}

func (n panel) disableEvents(context.Context, *request) any {
	if !n.events.Swap(false) {
		return ok("task events already disabled")
	}
	return ok("task events disabled")
}
