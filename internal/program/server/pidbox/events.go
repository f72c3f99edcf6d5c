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

// This file sends Celery events to monitors such as Flower: worker events, and task-received for
// tasks that are waiting. The worker processes send all other task events.

// HeaderEvents tells a worker process to send events for the task. Its value is the node name to use.
const HeaderEvents = "magne-events"

// heartbeatInterval returns the time between two worker-heartbeat events.
func (n *Node) heartbeatInterval() time.Duration {
	return cmp.Or(seconds(max(n.App.Remote.HeartbeatInterval, 0)), 2*time.Second)
}

// publishWorkerEvent publishes a worker event, unless --without-heartbeat has turned them off.
func (n *Node) publishWorkerEvent(ctx context.Context, s broker.Session, what string) {
	if !n.App.Remote.NoHeartbeat {
		n.publishEvent(ctx, s, n.event(what))
	}
}

// maxPendingEvents is how many task events may wait to be sent. Further events are dropped.
const maxPendingEvents = 1000

// publishEvent adds the standard fields to an event and publishes it.
func (n *Node) publishEvent(ctx context.Context, s broker.Session, e object) {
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
		n.Log.Debug("cannot publish a Celery event for monitors", "event", kind, "err", err)
	}
}

// HeaderReceived tells a worker process that the task-received event has already been sent.
const HeaderReceived = "magne-received"

// received builds the task-received event for a task that no worker process has seen yet.
func received(id, name string, h map[string]any) object {
	shadow, _ := h["shadow"].(string)
	return object{
		"type": "task-received", "uuid": id, "name": cmp.Or(shadow, name), "args": h["argsrepr"], "kwargs": h["kwargsrepr"],
		"root_id": h["root_id"], "parent_id": h["parent_id"], "retries": h["retries"], "eta": h["eta"], "expires": h["expires"],
	}
}

// waiting returns task-received events for the tasks that have begun to wait for a worker since the
// last call. For a task that starts without waiting, the worker process sends the event.
func (n *Node) waiting() (events []object) {
	now := map[string]map[string]any{}
	if n.events.Load() {
		n.each(func(id string, t *actors.Taken) {
			// Celery's protocol 1 has the task name only in the body.
			if t.Running == nil && t.Message.Headers["task"] != nil && n.trust(t.Message.ContentType) == accepted {
				now[id] = t.Message.Headers
			}
		})
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for id := range n.started {
		delete(now, id) // the System lists a task as waiting until its worker process starts it
	}
	clear(n.started)
	for id, headers := range now {
		if n.announced[id] == nil && !n.scheduled[id].hasAnnounced(headers) {
			name, _ := headers["task"].(string)
			events = append(events, received(id, name, headers))
		}
	}
	n.announced = now
	return events
}

// maxStarted limits Node.started, which grows until the next call of waiting.
const maxStarted = 10_000

// noteStarted keeps the next heartbeat from announcing a task that is going to a worker. The caller must hold n.mu.
func (n *Node) noteStarted(id string) {
	if !n.events.Load() {
		return
	}
	if len(n.started) >= maxStarted {
		clear(n.started) // at worst, the next heartbeat announces a task again
	}
	n.started[id] = true
}

// isoTime formats a time like Python's datetime.isoformat.
func isoTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000000+00:00") }

// event builds a worker event. what is "online", "heartbeat" or "offline".
func (n *Node) event(what string) object {
	active := 0
	processed := int64(0)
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
		"type": "worker-" + what, "freq": n.heartbeatInterval().Seconds(), "sw_ident": "magne-actors", "sw_ver": n.App.Version, "sw_sys": system(),
		"active": active, "processed": processed, "loadavg": loadAverage(),
	}
}

// system returns the name of the operating system, spelled as Python's platform.system does.
func system() string {
	if name, known := map[string]string{"linux": "Linux", "darwin": "Darwin", "freebsd": "FreeBSD", "windows": "Windows"}[runtime.GOOS]; known {
		return name
	}
	return runtime.GOOS
}

// loadAverage returns the machine's load averages, or zeros if they are unavailable.
func loadAverage() (load [3]float64) {
	text, err := os.ReadFile("/proc/loadavg")
	if err == nil {
		_, _ = fmt.Sscan(string(text), &load[0], &load[1], &load[2])
	}
	return load
}

// beat requests an immediate heartbeat event.
func (n *Node) beat() {
	select {
	case n.beats <- struct{}{}:
	default:
	}
}

func (n handler) heartbeat(context.Context, *request) any {
	n.beat()
	return nil
}

func (n handler) enableEvents(context.Context, *request) any {
	if n.events.Swap(true) {
		return ok("task events already enabled")
	}
	return ok("task events enabled")
}

func (n handler) disableEvents(context.Context, *request) any {
	if !n.events.Swap(false) {
		return ok("task events already disabled")
	}
	return ok("task events disabled")
}
