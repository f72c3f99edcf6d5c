package lifecycle

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

var repairs = flag.Int("repairs", 0, "how many sequences TestRepairs and TestRepairsOnServers run")

// simulateRepair runs a sequence in virtual time.
func simulateRepair(t *testing.T, steps []repairStep) {
	t.Helper()
	inVirtualTime(t, 2, 1, 1, func(ctx context.Context, c *cluster) {
		r := &repair{cluster: c, quiet: 3 * time.Second}
		err := c.guarded(ctx, func(ctx context.Context) {
			r.start(ctx)
			r.test(ctx, "job", steps)
		})
		if err != nil {
			t.Errorf("%v\n%s", err, &r.log)
		}
	})
}

func TestRepairs(t *testing.T) {
	for n := range uint64(cmp.Or(*repairs, 25)) {
		seed := testenv.Seed() + n
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			if n > 0 {
				testenv.Slow(t)
			}
			simulateRepair(t, drawRepairs(seed))
		})
	}
}

// TestRepairsOnServers runs many sequences on each cluster, because a new one takes longer than a sequence.
func TestRepairsOnServers(t *testing.T) {
	const perCluster = 25
	names := []string{"a corrected job has failed too", "a reminder has been moved", "a gather is cancelled", "a failed job is sent again"}
	all := knownRepairs()
	if *repairs > 0 {
		names = slices.Sorted(maps.Keys(all))
	}
	for n := range uint64(*repairs) {
		seed := testenv.Seed() + n
		names = append(names, fmt.Sprint(seed))
		all[fmt.Sprint(seed)] = drawRepairs(seed)
	}
	server := testenv.StartPostgres(t)
	for i, some := range slices.Collect(slices.Chunk(names, perCluster)) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			r := &repair{cluster: onServers(t, server, i), quiet: 40 * time.Millisecond}
			err := r.guarded(t.Context(), func(ctx context.Context) {
				r.start(ctx)
				for _, name := range some {
					r.test(ctx, name, all[name])
				}
			})
			if err != nil {
				t.Errorf("%s: %v\n%s", r.prefix, err, &r.log)
			}
		})
	}
}

func TestKnownRepairs(t *testing.T) {
	for name, steps := range knownRepairs() {
		t.Run(name, func(t *testing.T) { simulateRepair(t, steps) })
	}
}

func knownRepairs() map[string][]repairStep {
	failing := repairStep{op: send, id: "a", kind: single, fails: whole}
	reminder := repairStep{op: replace, id: "a", kind: single, delayed: true}
	on := func(op string) repairStep { return repairStep{op: op, id: "a"} }
	gathering := []repairStep{{op: pause}, {op: send, id: "a", kind: lenient}}
	return map[string][]repairStep{
		"a corrected job has failed too":        {failing, failing, {op: fix}, on(show), on(replayOne)},
		"a corrected job has succeeded":         {failing, {op: send, id: "a", kind: single}, {op: fix}, on(replayOne)},
		"a corrected job is cancelled":          {failing, {op: send, id: "a", kind: single, delayed: true}, on(jobCancel), {op: fix}, on(replayOne)},
		"a dead letter has been imported":       {failing, on(duplicate), {op: fix}, on(replayOne), on(replayOne)},
		"a reminder has been moved":             {reminder, reminder, on(show), on(postpone), on(startNow)},
		"a corrected job has other steps":       {{op: send, id: "a", kind: strict, fails: secondStep}, {op: sendDirectly, id: "a", kind: strict}},
		"a gather is cancelled":                 append(gathering, on(jobCancel), repairStep{op: resume}, on(replayOne)),
		"its members are replayed first":        append(gathering, on(jobCancel), repairStep{op: resume}, repairStep{op: replayMembers}, on(replayOne)),
		"a gather's cancellation is undone":     append(gathering, on(cancelAndUndo), repairStep{op: resume}),
		"a member has failed":                   {{op: send, id: "a", kind: strict, fails: member2}, {op: fix}, {op: replayEverything}},
		"a chain's second job has failed":       {{op: send, id: "a", kind: chain, fails: secondJob}, on(show), {op: fix}, on(replayOne)},
		"a chain's second job is delayed":       {{op: send, id: "a", kind: chain, retries: secondJob}, on(postpone), on(delayedCancel)},
		"a failed job is sent again":            {failing, {op: sendDirectly, id: "a", kind: single, delayed: true}, on(jobCancel), {op: startAll}},
		"a corrected durable job is cancelled":  {{op: send, id: "a", kind: strict, fails: firstStep}, {op: send, id: "a", kind: strict, delayed: true}, on(jobCancel)},
		"another job is sent beside a reminder": {reminder, failing},
		"a step fails during a reschedule":      {{op: send, id: "a", kind: strict, delayed: true, retries: firstStep}, {op: startAll}},
		"it is sent again after a cancellation": {failing, on(jobCancel), {op: sendDirectly, id: "a", kind: single}},
		"the corrected job had been replayed": {
			{op: send, id: "a", kind: strict, fails: firstStep}, on(replayOne), {op: send, id: "a", kind: strict, delayed: true}, on(jobCancel),
		},
		"a job fails during its reschedule": {{op: send, id: "a", kind: single, delayed: true, retries: whole}, on(postpone), on(postpone), on(startNow)},
		"the same job had been replayed":    {{op: send, id: "a", kind: strict, fails: firstStep}, on(replayOne), on(sendAgain), on(jobCancel)},
		"a step waits for its retry":        {{op: send, id: "a", kind: strict, retries: secondStep}, on(startNow)},
	}
}
