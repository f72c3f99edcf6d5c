package actors

import (
	"encoding/json"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// programPool returns a pool whose workers have announced program, or are still starting if that is nil.
func programPool(queue, command string, program *declarations) *pool {
	p := &pool{poolConfig: poolConfig{Pool: Pool{Name: queue, Mode: Process, Queue: broker.Queue{Name: queue}, Codec: codec.JSON{}}}}
	p.processes.options.Store(&process.Options{Spec: osproc.Spec{Command: []string{command}}})
	p.processes.since = time.Now()
	if program != nil {
		p.processes.program.Store(program)
		p.policies.current.Store(&policySet{declared: program.Policies})
		alone, _ := schedulesOfProgram(p, program, []*pool{p})
		p.processes.schedules.Store(alone)
	}
	return p
}

func shopProgram(defaultQueue string, queues map[string]string) *declarations {
	return &declarations{[]string{"resize", "sweep"}, mwp.Declarations{
		DefaultQueue: defaultQueue, Queues: queues,
		Schedules: []task.Schedule{{Task: "sweep", Cron: "@daily"}},
		Policies:  map[string]task.Policy{"sweep": {Unique: "task"}},
	}}
}

func offeredSweep(t *testing.T, m *mergedSchedules) task.Schedule {
	t.Helper()
	var def struct{ Schedule task.Schedule }
	if err := json.Unmarshal(m.defs["sweep"], &def); err != nil && m.defs["sweep"] != nil {
		t.Fatal(err)
	}
	return def.Schedule
}

func TestAScheduleGoesToTheQueueOfJobsIfItsProgramRunsThere(t *testing.T) {
	shop := shopProgram("fast", nil)
	withoutQueues := shopProgram("", nil)
	named := shopProgram("fast", nil)
	named.Schedules[0].Queue = "elsewhere"
	slow := programPool("slow", "shop", shop)
	for name, c := range map[string]struct {
		pools []*pool
		want  string
	}{
		"the same program":           {[]*pool{programPool("fast", "shop", shop), slow}, "fast"},
		"it has other arguments":     {[]*pool{programPool("fast", "shop -x", shop), slow}, "fast"},
		"no pool has that queue":     {[]*pool{slow}, "slow"},
		"another program starts":     {[]*pool{programPool("fast", "blog", nil), slow}, "slow"},
		"another program has it too": {[]*pool{programPool("fast", "blog", &declarations{[]string{"sweep"}, shop.Declarations}), slow}, "slow"},
		"only one pool declares it":  {[]*pool{programPool("fast", "shop", &declarations{tasks: shop.tasks}), slow}, "slow"},
		"no queues in hello":         {[]*pool{programPool("fast", "shop", withoutQueues), programPool("slow", "shop", withoutQueues)}, "slow"},
		"the schedule names a queue": {[]*pool{programPool("fast", "shop", named), programPool("slow", "shop", named)}, "elsewhere"},
	} {
		m := new(schedules).merge(c.pools)
		if got := offeredSweep(t, m).Queue; got != c.want {
			t.Errorf("%s: got the queue %q, want %q", name, got, c.want)
		}
	}
}

func TestAScheduleWaitsOnlyBrieflyForAPoolThatIsStarting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pools := []*pool{programPool("fast", "shop", nil), programPool("slow", "shop", shopProgram("fast", nil))}
		var s schedules
		for _, want := range []string{"", "slow"} {
			if got := offeredSweep(t, s.merge(pools)).Queue; got != want {
				t.Errorf("got the queue %q, want %q", got, want)
			}
			if got := s.merge(pools).notes.Awaited; slices.Contains(got, "sweep") != (want == "") {
				t.Errorf("with the queue %q: got the awaited schedules %q", want, got)
			}
			wait(scheduleWait)
		}
	})
}

func TestAScheduleLeavesAPoolThatIsBeingRemoved(t *testing.T) {
	shop := shopProgram("fast", nil)
	fast := programPool("fast", "shop", shop)
	slow := programPool("slow", "shop", shop)
	for _, pools := range [][]*pool{{fast, slow}, {slow, fast}} {
		var s schedules
		for _, want := range []string{"fast", "slow"} {
			fast.removing.Store(want == "slow")
			if got := offeredSweep(t, s.merge(pools)).Queue; got != want {
				t.Errorf("with %s first: got the queue %q, want %q", pools[0].Name, got, want)
			}
		}
	}
}

func TestTheQueueOfAScheduleIsLoggedWhenItChanges(t *testing.T) {
	shop := shopProgram("fast", nil)
	fast := programPool("fast", "shop", shop)
	slow := programPool("slow", "shop", shop)
	var s schedules
	var log strings.Builder
	for _, pools := range [][]*pool{{slow}, {slow}, {fast, slow}, {fast, slow}} {
		s.logQueues(s.merge(pools), slog.New(slog.NewTextHandler(&log, nil)))
	}
	got := regexp.MustCompile(`schedule=.*`).FindAllString(log.String(), -1)
	if diff := cmp.Diff([]string{"schedule=sweep queue=slow", "schedule=sweep queue=fast"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestAnEntryWithoutATimeDisablesTheScheduleInTheCode(t *testing.T) {
	pools := []*pool{programPool("fast", "shop", shopProgram("fast", nil))}
	for name, exists := range map[string]bool{"sweep": true, "sweeep": false} {
		var s schedules
		s.given.Store(entries(t, pools, task.Schedule{Name: name, Disabled: true}))
		m := s.merge(pools)
		if disabled, warnings := offeredSweep(t, m).Disabled, m.entryWarnings(); disabled != exists || (warnings == nil) != exists {
			t.Errorf("%s: got disabled = %t and the warnings %v, want disabled = %t, or else a warning", name, disabled, warnings, exists)
		}
		if got := s.merge([]*pool{programPool("fast", "shop", nil)}).entryWarnings(); got != nil {
			t.Errorf("%s: got %v while the workers start, want no warning", name, got)
		}
	}
}

func entries(t *testing.T, pools []*pool, list ...task.Schedule) *scheduleSet {
	t.Helper()
	given, err := givenSchedules(list, pools)
	if err != nil {
		t.Fatal(err)
	}
	return given
}

func TestAnEntryKeepsTheOtherSettingsOfTheCode(t *testing.T) {
	shop := shopProgram("fast", nil)
	shop.Schedules[0].Timezone = "Asia/Tokyo"
	shop.Schedules[0].Args = json.RawMessage(`["trial accounts"]`)
	entry := task.Schedule{Name: "sweep", Task: "sweep", Cron: "0 4 * * *", Overrides: []string{"cron"}}
	starting := []*pool{programPool("fast", "shop", nil)}
	var s schedules
	s.given.Store(entries(t, starting, entry))
	if m := s.merge(starting); m.defs["sweep"] != nil || !slices.Contains(m.notes.Awaited, "sweep") {
		t.Errorf("before the first worker: got %s and the awaited schedules %q, want it only awaited", m.defs["sweep"], m.notes.Awaited)
	}
	got := offeredSweep(t, s.merge([]*pool{programPool("fast", "shop", shop)}))
	want := task.Schedule{Name: "sweep", Task: "sweep", Queue: "fast", Cron: "0 4 * * *", Timezone: "Asia/Tokyo", Args: shop.Schedules[0].Args}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	got = offeredSweep(t, s.merge([]*pool{programPool("fast", "shop", &declarations{tasks: shop.tasks})}))
	if got.Cron != entry.Cron || got.Args != nil {
		t.Errorf("without a schedule in the code: got %+v, want the entry", got)
	}
}

func TestAnEntryThatDoesNotFitTheCodeSendsNothing(t *testing.T) {
	shop := shopProgram("fast", nil)
	shop.Schedules[0] = task.Schedule{Task: "sweep", Every: time.Hour}
	pools := []*pool{programPool("fast", "shop", shop)}
	var s schedules
	s.given.Store(entries(t, pools, task.Schedule{Name: "sweep", Timezone: "Asia/Tokyo", Overrides: []string{"timezone"}}))
	m := s.merge(pools)
	if w := m.entryWarnings(); m.defs["sweep"] != nil || len(w) != 1 || !strings.Contains(w[0].Cause, "every does not use a time zone") {
		t.Errorf("got %s and the warnings %v, want only a warning about the time zone", m.defs["sweep"], w)
	}
}

func TestTheQueuesOfAnnouncedTasks(t *testing.T) {
	shop := shopProgram("fast", map[string]string{"resize": "slow"})
	withoutQueues := shopProgram("", nil)
	both := map[string]string{"resize": "slow", "sweep": "fast"}
	for name, c := range map[string]struct {
		fast, slow *declarations
		want       map[string]string
	}{
		"one program":                       {shop, shop, both},
		"a pool is starting":                {nil, shop, both},
		"no queues in hello":                {withoutQueues, withoutQueues, map[string]string{}},
		"no queues in hello, during starts": {nil, withoutQueues, map[string]string{}},
		"a queue without a pool":            {nil, shopProgram("", map[string]string{"resize": "pdf"}), map[string]string{"resize": "pdf"}},
		"two programs":                      {&declarations{tasks: []string{"sweep"}}, &declarations{tasks: []string{"resize"}}, both},
	} {
		got := taskQueues([]*pool{programPool("fast", "shop", c.fast), programPool("slow", "shop", c.slow)})
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestAUniqueTaskWithoutAQueueIsLoggedOnce(t *testing.T) {
	for name, c := range map[string]struct {
		program *declarations
		pools   string
		want    int
	}{
		"two pools":                 {shopProgram("fast", map[string]string{}), "fast slow", 1},
		"a pool on another machine": {shopProgram("fast", map[string]string{"resize": "slow"}), "fast", 1},
		"the task names its queue":  {shopProgram("fast", map[string]string{"sweep": "fast"}), "fast slow", 0},
		"one queue":                 {shopProgram("fast", map[string]string{"resize": "fast"}), "fast", 0},
		"an unused default queue":   {shopProgram("work", map[string]string{}), "shop", 0},
		"no queues in hello":        {shopProgram("", nil), "fast slow", 0},
	} {
		var log strings.Builder
		f := &Fleet{system: &System{log: slog.New(slog.NewTextHandler(&log, nil))}, warnedUnique: new(sync.Map)}
		var pools []*pool
		for queue := range strings.FieldsSeq(c.pools) {
			pools = append(pools, programPool(queue, "shop", c.program))
		}
		f.system.pools.put(pools)
		for _, p := range pools {
			f.warnOfUniqueTasks(p, c.program)
		}
		if got := strings.Count(log.String(), "task=sweep"); got != c.want {
			t.Errorf("%s: got %d warnings, want %d:\n%s", name, got, c.want, &log)
		}
	}
}
