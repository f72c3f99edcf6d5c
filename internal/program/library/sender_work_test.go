package library

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/health"
)

func TestASenderAddsUpTheWorkers(t *testing.T) {
	router := func(fields string) fleet.Answer {
		return fleet.Answer{Result: json.RawMessage(`{"id":"router:pool","kind":"router","state":"consuming","queue":{"name":"mail"}` + fields + `}`)}
	}
	paused := router(`,"state":"suspended","held_by":"fleet"`)
	for name, c := range map[string]struct {
		answers   []fleet.Answer
		silent    []fleet.Identity
		consumers int
		want      control.Condition
		trouble   string
	}{
		"idle":                  {answers: []fleet.Answer{router("")}, consumers: 1, want: control.Idle},
		"at the high watermark": {answers: []fleet.Answer{router(`,"state":"paused","running":4`)}, want: control.Works},
		"one is paused":         {answers: []fleet.Answer{paused, router("")}, consumers: 1, want: control.Idle},
		"all are paused":        {answers: []fleet.Answer{paused, paused}, want: control.Paused},
		"stored backlog":        {answers: []fleet.Answer{router(`,"backlog":{"limit":3}`)}, want: control.Busy},
		"no queue reported":     {answers: []fleet.Answer{router(`,"id":"router:mail","queue":null,"queued":2`)}, want: control.Busy},
		"failing":               {answers: []fleet.Answer{router(`,"warnings":[{"kind":"tasks_failing","name":"pool"}]`)}, want: control.Failing},
		"starved":               {answers: []fleet.Answer{router(`,"consumer":{"starved":true}`)}, consumers: 1, want: control.Stuck, trouble: "is starved"},
		"refused":               {answers: []fleet.Answer{{Error: "not an operator"}}, consumers: 1, want: control.Works, trouble: "not an operator"},
		"silent":                {silent: []fleet.Identity{{Name: "a"}}, want: control.Stopped, trouble: "does not reply"},
	} {
		o := observation{
			workers: workersOf(&fleet.Replies{Answers: c.answers, Silent: c.silent}, &fleet.Status{}),
			queues:  []string{"mail"}, lengths: map[string]health.Queue{"mail": {Consumers: c.consumers}},
		}
		w := o.work(time.Now())
		if w.Pools[0].Condition != c.want || !strings.Contains(fmt.Sprint(w.Troubles), c.trouble) || c.trouble == "" && len(w.Troubles) > 0 {
			t.Errorf("%s: got %s and %q, want %s and %q", name, w.Pools[0].Condition, w.Troubles, c.want, c.trouble)
		}
	}
}
