package pidbox

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

func decode(t *testing.T, n *Node, headers map[string]any) *task.Message {
	t.Helper()
	headers["task"] = "proj.add"
	m, err := n.Codec(codec.Celery{App: true}).Decode(&task.Raw{ContentType: jsonType, Headers: headers})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func peek(t *testing.T, n *Node, headers map[string]any) {
	t.Helper()
	headers["task"] = "proj.add"
	if _, err := (marking{codec.Celery{App: true}, n}).Peek(&task.Raw{ContentType: jsonType, Headers: headers}); err != nil {
		t.Fatal(err)
	}
}

// TestMonitorsHearOnceOfATaskThatWaits, be it for a worker or for its time.
func TestMonitorsHearOnceOfATaskThatWaits(t *testing.T) {
	n, _ := node()
	n.events.Store(true)
	if first, second := n.waiting(), n.waiting(); len(first) != 1 || first[0]["uuid"] != "b" || first[0]["name"] != "proj.add" || len(second) != 0 {
		t.Errorf("got the events %v, then %v, want one for b", first, second)
	}
	later := map[string]any{"id": "later", "eta": time.Now().Add(time.Hour).Format(time.RFC3339)}
	decode(t, n, later)
	decode(t, n, later)
	if len(n.pendingEvents) != 1 {
		t.Errorf("got %d events for a task with an eta, want 1", len(n.pendingEvents))
	}
	for id, want := range map[string]string{"b": "true", "later": "true", "another": ""} {
		if got := decode(t, n, map[string]any{"id": id}).Headers[HeaderReceived]; got != want {
			t.Errorf("%s: its worker is told %q, want %q", id, got, want)
		}
	}
}

// The System lists b as waiting also after b has been decoded, as it does until a worker process starts a task.
func TestAHeartbeatDoesNotAnnounceATaskThatIsStarting(t *testing.T) {
	for name, hasWaited := range map[string]bool{"at once": false, "after a wait": true} {
		n, _ := node()
		n.events.Store(true)
		if hasWaited {
			n.waiting()
		}
		decode(t, n, map[string]any{"id": "b"})
		if got := n.waiting(); len(got) != 0 {
			t.Errorf("%s: got the events %v, want none", name, got)
		}
		if got := n.waiting(); len(got) != 1 {
			t.Errorf("%s: got the events %v, want one, because only one heartbeat leaves the task out", name, got)
		}
	}
}

func TestAWorkerAnnouncesARetryThatAHeartbeatHasLeftOut(t *testing.T) {
	n, _ := node()
	n.events.Store(true)
	decode(t, n, map[string]any{"id": "b"})
	n.waiting()
	if got := decode(t, n, map[string]any{"id": "b"}).Headers[HeaderReceived]; got != "" {
		t.Errorf("got the header %q, want none", got)
	}
}

func TestAPeekIsNotAStart(t *testing.T) {
	n, _ := node()
	n.events.Store(true)
	peek(t, n, map[string]any{"id": "b"})
	if got := n.waiting(); len(got) != 1 {
		t.Errorf("got the events %v, want one", got)
	}
	peek(t, n, map[string]any{"id": "b"})
	if got := decode(t, n, map[string]any{"id": "b"}).Headers[HeaderReceived]; got != "true" {
		t.Errorf("got the header %q, want true", got)
	}
	if got := n.total["proj.add"]; got != 1 {
		t.Errorf("got a total of %d, want 1", got)
	}
}

func TestATaskThatReturnsAtItsETAIsAnnouncedOnce(t *testing.T) {
	for name, c := range map[string]struct {
		pending int
		want    string
	}{"the event was sent": {0, "true"}, "the event was dropped": {maxPendingEvents, ""}} {
		synctest.Test(t, func(t *testing.T) {
			n, _ := node()
			n.events.Store(true)
			for range c.pending {
				n.pendingEvents <- object{}
			}
			headers := map[string]any{"id": "later", "eta": time.Now().Add(time.Hour).Format(time.RFC3339)}
			peek(t, n, headers)
			<-time.After(time.Hour)
			peek(t, n, headers)
			if len(n.scheduled) != 0 {
				t.Errorf("%s: got the scheduled tasks %v, want none", name, n.scheduled)
			}
			if got := decode(t, n, headers).Headers[HeaderReceived]; got != c.want {
				t.Errorf("%s: got the header %q, want %q", name, got, c.want)
			}
		})
	}
}

func TestARetryIsAnnouncedAfterItsScheduledTaskRanElsewhere(t *testing.T) {
	n, _ := node()
	n.events.Store(true)
	decode(t, n, map[string]any{"id": "later", "retries": 0, "eta": time.Now().Add(time.Hour).Format(time.RFC3339)})
	retry := map[string]any{"id": "later", "retries": 1}
	peek(t, n, retry)
	if got := decode(t, n, retry).Headers[HeaderReceived]; got != "" {
		t.Errorf("got the header %q, want none", got)
	}
}

func TestStartedTasksAreForgottenWithoutHeartbeats(t *testing.T) {
	n, _ := node()
	n.events.Store(true)
	for id := range maxStarted + 1 {
		decode(t, n, map[string]any{"id": strconv.Itoa(id)})
	}
	if len(n.started) > maxStarted {
		t.Errorf("got %d ids, want at most %d", len(n.started), maxStarted)
	}
}

func TestStartedTasksAreNotRememberedWithoutEvents(t *testing.T) {
	n, _ := node()
	decode(t, n, map[string]any{"id": "b"})
	n.events.Store(true)
	if got := n.waiting(); len(got) != 1 {
		t.Errorf("got the events %v, want one, because no worker has announced the task", got)
	}
}

func TestAWithdrawnTaskIsAnnouncedAndCountedOnce(t *testing.T) {
	for _, tt := range []struct {
		name                  string
		before, during, after bool // whether there is a heartbeat, relative to the time at the first worker
	}{
		{name: "no heartbeat"},
		{name: "a heartbeat before", before: true},
		{name: "a heartbeat after", after: true},
		{name: "heartbeats before and after", before: true, after: true},
		{name: "heartbeats throughout", before: true, during: true, after: true},
	} {
		n, _ := node()
		n.events.Store(true)
		events := 0
		beat := func(happens bool) {
			if happens {
				events += len(n.waiting())
			}
		}
		beat(tt.before)
		m := decode(t, n, map[string]any{"id": "b"})
		beat(tt.during)
		marking{codec.Celery{App: true}, n}.Withdraw(m)
		beat(tt.after)
		if tt.after && events != 1 {
			t.Errorf("%s: got %d events while the task waits, want 1", tt.name, events)
		}
		if decode(t, n, map[string]any{"id": "b"}).Headers[HeaderReceived] == "" {
			events++ // the worker process sends it
		}
		if total := n.total["proj.add"]; events != 1 || total != 1 {
			t.Errorf("%s: got %d events and a total of %d, want 1 of each", tt.name, events, total)
		}
	}
}

func TestWithdrawingATaskThatWasNotCountedKeepsTheTotal(t *testing.T) {
	later := time.Now().Add(48 * time.Hour).Format("2006-01-02T15:04:05") // Celery may send no time zone
	for name, r := range map[string]*task.Raw{
		"revoked": {ContentType: jsonType, Headers: map[string]any{"id": "revoked"}},
		"refused": {ContentType: "text/plain", Headers: map[string]any{"id": "b"}},
		"not due": {ContentType: signedType, Headers: map[string]any{"id": "b", "eta": later}},
	} {
		n, _ := node()
		n.App.Remote.CheckedTypes = []string{signedType}
		ask(t, n, "revoke", `{"task_id": "revoked"}`)
		decode(t, n, map[string]any{"id": "other"})
		r.Headers["task"] = "proj.add"
		c := marking{codec.Celery{App: true}, n}
		m, err := c.Decode(r)
		if err != nil {
			t.Fatal(err)
		}
		c.Withdraw(m)
		if got := n.total["proj.add"]; got != 1 {
			t.Errorf("%s: got a total of %d, want 1", name, got)
		}
	}
}
