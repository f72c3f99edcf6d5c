package clienttest_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// mixed is a fleet whose instances run the previous release or this version.
type mixed struct {
	*deployment
	queues *instance.Queues
}

// join starts an instance. Its pool has the instance's name, and quota is the throttle of the pool "quota".
func (m *mixed) join(name string, program release, quota string) *instance.App {
	m.t.Helper()
	a := instance.Setup{
		URL: m.url,
		Top: "fleet: {name: " + name + "}\nschedules: {tick: {every: 1s, queue: ticks}, unused: {every: 1s, queue: ticks, enabled: false}}\n" +
			"throttles: {one: {running: 1}, hourly: {rate: 2/h, burst: 2}}",
		Pools: name + ": {throttle: one, tasks: {call: {builtin: echo}}}\nmail: {tasks: {send: {builtin: echo}}}\n" +
			"quota: {throttle: " + quota + ", tasks: {use: {builtin: echo}}}\n",
	}.Write(m.t)
	m.start(a, program, program)
	return a
}

// await waits until one instance's view of the fleet satisfies ok.
func (m *mixed) await(a *instance.App, what string, ok func(*fleet.Status) bool) {
	m.t.Helper()
	testenv.Eventually(m.t, what, func() (bool, any) {
		ctx, cancel := context.WithTimeout(m.t.Context(), testenv.Timeout)
		defer cancel()
		s, err := control.Client{Socket: a.Socket}.Fleet(ctx)
		return err == nil && s != nil && s.Problem == "" && ok(s), s
	})
}

// works checks that each instance gets the one permit in turn, knows of the pause, and sees the
// schedule fire under that leader.
func (m *mixed) works(leader string, members map[string]*instance.App) {
	m.t.Helper()
	for name, a := range members {
		m.await(a, name+" is led by "+leader+" and knows the pause", func(s *fleet.Status) bool {
			tick := fleet.SchedulesNamed(s.Schedules, "tick")
			unused := fleet.SchedulesNamed(s.Schedules, "unused")
			return s.Leader == leader && len(s.Instances) == len(members) && s.Pauses["mail"].Reason == "move" &&
				len(unused) == 1 && unused[0].When == "every 1s" && unused[0].Last.IsZero() &&
				len(tick) == 1 && tick[0].Last.After(s.Since) && tick[0].Versions == 1
		})
		root, _ := a.Tree()
		before := instance.Number(instance.Find(root, "router:"+name).Settled)
		m.queues.Task(name, "call", 1)
		a.Settled(name, before+1)
	}
}

// mixedFleet passes the lead from the previous release to this version and back, once by graceful
// shutdowns and once by a crash.
func mixedFleet(t *testing.T, url string, old, current release) {
	m := &mixed{deployment: &deployment{t: t, url: url}, queues: instance.Dial(t, url)}
	m.queues.Declare("ticks", nil)
	a := m.join("a", old, "one")
	m.await(a, "a leads", (*fleet.Status).Leads)
	m.run(a, old, "pause", "mail", "--all", "--keep", "--reason", "move")
	b := m.join("b", current, "one")
	m.works("a", map[string]*instance.App{"a": a, "b": b})
	a.Stop()
	m.works("b", map[string]*instance.App{"b": b})
	c := m.join("c", old, "one")
	m.works("b", map[string]*instance.App{"b": b, "c": c})
	b.Stop()
	m.works("c", map[string]*instance.App{"c": c})
	d := m.join("d", current, "hourly")
	c.Stop()
	m.works("d", map[string]*instance.App{"d": d})
	m.wantEachTickOnce()

	// The leader stores the use of the quota as updates, which the next leader must read.
	m.queues.Task("quota", "use", 1)
	m.queues.Task("quota", "use", 2)
	d.Settled("quota", 2)
	d.Kill()
	e := m.join("e", old, "hourly")
	m.queues.Task("quota", "use", 3)
	m.await(e, "e has led for two runs of the schedule, and knows the pause", func(s *fleet.Status) bool {
		return s.Leads() && s.Pauses["mail"].Reason == "move" && fleet.SchedulesNamed(s.Schedules, "tick")[0].Last.Sub(s.Since) > time.Second
	})
	if root, _ := e.Tree(); instance.Number(instance.Find(root, "router:quota").Settled) != 0 {
		t.Error("the previous release has started a third task of a quota of two")
	}
	e.Stop()
}

// wantEachTickOnce accepts a second task for a time once for each change of leader: on a busy
// machine a leader may run out of time to record its last run before it exits.
func (m *mixed) wantEachTickOnce() {
	m.t.Helper()
	var times []time.Time
	for _, d := range m.queues.Drain("ticks") {
		due, err := time.Parse(time.RFC3339, fmt.Sprint(d.Headers[fleet.HeaderDue]))
		if err != nil {
			m.t.Fatal(err)
		}
		times = append(times, due)
	}
	slices.SortFunc(times, time.Time.Compare)
	distinct := slices.CompactFunc(slices.Clone(times), time.Time.Equal)
	if seconds := int(times[len(times)-1].Sub(times[0])/time.Second) + 1; len(distinct) != seconds || len(times) > seconds+3 {
		m.t.Errorf("got tasks for %v, want one for each second", times)
	}
}
