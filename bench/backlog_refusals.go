package main

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// This file has the workload of `bench backlog` in which an API refuses four keys and accepts a fifth.

const closedKeys = 4

func (f *backlogFixture) behindRefusedKeys(ctx context.Context) []backlogRow {
	refusals, wait := f.refusalsWith(ctx, "RateLimited")
	refusalsOfRetry, waitOfRetry := f.refusalsWith(ctx, "Retry")
	_, waitOfSleep := f.refusalsWith(ctx, "sleep")
	const longest = "longest wait of the open key with `RateLimited`"
	return []backlogRow{
		{Figure: "refusals with `RateLimited`", Unit: "calls", Value: refusals, Against: "`Retry`", Baseline: refusalsOfRetry},
		{Figure: longest, Unit: "ms", Value: wait, Against: "`Retry`", Baseline: waitOfRetry},
		{Figure: longest, Unit: "ms", Value: wait, Against: "sleeping in the task", Baseline: waitOfSleep},
	}
}

// refusalsWith runs all jobs with a task that reacts to a refusal in that way. It returns the number of refusals, and
// the longest wait in ms of the open key's jobs, which are sent one at a time while the other keys are closed.
func (f *backlogFixture) refusalsWith(ctx context.Context, reaction string) (refusals, longestWait float64) {
	f.start(ctx, backlogConfig{throttles: "'task:ask': {running: 2, per: 'arg:0'}", workers: 2 * closedKeys})
	jobs := closedKeys * f.scaled(50)
	opens := time.Now().Add(f.window / 3)
	var lines strings.Builder
	for i := range jobs {
		fmt.Fprintf(&lines, "[%d, %q, %d]\n", i%closedKeys, reaction, opens.UnixMilli())
	}
	f.fail(f.command(ctx, lines.String(), "publish", "--from", "-", "ask"))
	for first := true; f.err == nil && (first || time.Now().Before(opens)); first = false {
		longestWait = max(longestWait, milliseconds(f.call(ctx, "ask", "open", reaction)))
		f.fail(pause(ctx, f.window/60))
	}
	f.awaitStarts(ctx, jobs)
	return float64(f.size("refusals")), longestWait
}
