package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

const allBacklogRows = "slow,keys,unique,cost,raise,quota,refused,short,schedules"

func backlogWorkloads() map[string]func(*backlogFixture, context.Context) []backlogRow {
	return map[string]func(*backlogFixture, context.Context) []backlogRow{
		"slow": (*backlogFixture).behindSlowJobs, "keys": (*backlogFixture).behindExhaustedKeys, "unique": (*backlogFixture).behindDuplicates,
		"cost": (*backlogFixture).costOfWaiting, "raise": (*backlogFixture).raisedLimit, "quota": (*backlogFixture).manyKeys,
		"refused": (*backlogFixture).behindRefusedKeys, "short": (*backlogFixture).behindShortJobs, "schedules": (*backlogFixture).manySchedules,
	}
}

func (f *backlogFixture) scaled(n int) int { return max(int(float64(n)*f.scale), 1) }

func taskLimit(settings string) backlogConfig {
	return backlogConfig{throttles: "'task:job': {" + settings + "}"}
}

func (f *backlogFixture) behindSlowJobs(ctx context.Context) []backlogRow {
	const takes = 300 * time.Millisecond
	n := f.scaled(2000)
	f.start(ctx, taskLimit("rate: 10/s"))
	idle := f.usualWait(ctx)
	f.send(ctx, n, 1, takes)
	return f.waitsBehind(ctx, fmt.Sprintf("%d limited jobs of 0.3 s", n), "an idle instance, plus one such job", idle+milliseconds(takes))
}

func (f *backlogFixture) behindExhaustedKeys(ctx context.Context) []backlogRow {
	n := f.scaled(10_000)
	f.start(ctx, taskLimit("rate: 1/h, burst: 1, per: 'arg:0'"))
	idle := f.usualWait(ctx)
	f.send(ctx, n, n, 0)
	f.awaitStarts(ctx, n)
	f.send(ctx, n, n, 0)
	return f.waitsBehind(ctx, fmt.Sprintf("%d exhausted keys", n), "an idle instance", idle)
}

func (f *backlogFixture) behindDuplicates(ctx context.Context) []backlogRow {
	n := f.scaled(5000)
	f.start(ctx, backlogConfig{pool: "unique: {job: 'arg:0'}"})
	idle := f.usualWait(ctx)
	f.send(ctx, 1, 1, time.Hour)
	f.awaitStarts(ctx, 1)
	f.send(ctx, n, 1, 0)
	return f.waitsBehind(ctx, fmt.Sprintf("%d duplicates", n), "an idle instance", idle)
}

// behindShortJobs compares pools that take turns between keys with pools that run the same jobs in order.
func (f *backlogFixture) behindShortJobs(ctx context.Context) (rows []backlogRow) {
	n := f.scaled(10_000)
	measure := func(c backlogConfig) (ahead, rate float64) {
		f.start(ctx, c)
		f.fail(f.command(ctx, "", "pause", "work"))
		f.send(ctx, n, 1, 10*time.Millisecond)
		f.fail(f.command(ctx, "", "publish", "job", "other", "0"))
		f.fail(f.command(ctx, "", "resume", "work"))
		began := time.Now()
		f.awaitStarts(ctx, n+1)
		rate = float64(f.starts()) / time.Since(began).Seconds()
		starts, err := os.ReadFile(filepath.Join(f.dir, "starts"))
		f.fail(err)
		return float64(bytes.IndexByte(starts, '!')), rate
	}
	compare := func(name string, c backlogConfig, slots int) {
		ahead, rate := measure(c)
		aheadInOrder, rateInOrder := measure(backlogConfig{concurrency: slots / 2, noRecords: c.noRecords})
		against := fmt.Sprintf("%d slots, in order", slots)
		rows = append(rows,
			backlogRow{Figure: name + ": jobs of 10 ms that start before another key's", Unit: "jobs", Value: ahead, Against: against, Baseline: aheadInOrder},
			backlogRow{Figure: name + ": rate", Unit: "jobs/s", Value: rate, Against: against, Baseline: rateInOrder})
	}
	const fair = "fair: {by: 'arg:0'}"
	compare("`fair`, 20 slots", backlogConfig{pool: fair, concurrency: 10}, 20)
	compare("`fair`, 100 slots", backlogConfig{pool: fair, concurrency: 50}, 100)
	compare("`fair`, 20 slots, no records", backlogConfig{pool: fair, concurrency: 10, noRecords: true}, 20)
	perKey := taskLimit("running: 12, per: 'arg:0'")
	perKey.concurrency = 18
	compare("12 of 36 slots for each key", perKey, 12)
	return rows
}

// waitsBehind measures another task's first wait, which includes reading the burst, and its later waits.
func (f *backlogFixture) waitsBehind(ctx context.Context, burst, against string, baseline float64) []backlogRow {
	return []backlogRow{
		{Figure: "first wait behind " + burst, Unit: "ms", Value: milliseconds(f.callOther(ctx)), Against: against, Baseline: baseline},
		{Figure: "later waits behind " + burst, Unit: "ms", Value: f.usualWait(ctx), Against: against, Baseline: baseline},
	}
}

// usualWait returns the median of up to five calls of the other task, in ms.
func (f *backlogFixture) usualWait(ctx context.Context) float64 {
	began := time.Now()
	waits := []time.Duration{f.callOther(ctx)}
	for len(waits) < 5 && time.Since(began) < f.timeout {
		f.fail(pause(ctx, f.window/240))
		waits = append(waits, f.callOther(ctx))
	}
	return median(waits, milliseconds)
}

func (f *backlogFixture) costOfWaiting(ctx context.Context) []backlogRow {
	many := f.scaled(200_000)
	few := f.scaled(20_000)
	cpu, memory := f.costWith(ctx, taskLimit("rate: 10/s"), many)
	_, memoryOfFew := f.costWith(ctx, taskLimit("rate: 10/s"), few)
	cpuOfPool, _ := f.costWith(ctx, backlogConfig{throttles: "all: {rate: 10/s}", pool: "throttle: all"}, many)
	return []backlogRow{
		{Figure: fmt.Sprintf("CPU time for each job at 10/s while %d wait", many), Unit: "ms", Value: cpu, Against: "a pool's `throttle`", Baseline: cpuOfPool},
		{Figure: fmt.Sprintf("memory while %d wait", many), Unit: "MiB", Value: memory, Against: fmt.Sprintf("%d jobs", few), Baseline: memoryOfFew},
	}
}

// costWith returns the CPU time for each job in ms, with that of the servers, and the memory in MiB, without theirs.
func (f *backlogFixture) costWith(ctx context.Context, c backlogConfig, jobs int) (cpu, memory float64) {
	c.separateBroker = true
	f.start(ctx, c)
	f.send(ctx, jobs, 1, 0)
	if c.pool == "" { // a pool's throttle does not read the burst
		f.callOther(ctx)
	}
	f.fail(pause(ctx, f.window/12))
	cpuBefore := f.cpu()
	startsBefore := f.starts()
	f.fail(pause(ctx, f.window))
	cpu = milliseconds(f.cpu() - cpuBefore)
	started := f.starts() - startsBefore
	if float64(started) < 8*f.window.Seconds() {
		f.notes = append(f.notes, fmt.Sprintf("only %d jobs started in %v", started, f.window))
	}
	pss, err := f.instance.pss()
	f.fail(err)
	return cpu / float64(max(started, 1)), float64(pss) / (1 << 20)
}

func (f *backlogFixture) raisedLimit(ctx context.Context) []backlogRow {
	quota := f.scaled(1000)
	waiting := 2 * quota
	f.start(ctx, taskLimit(fmt.Sprintf("rate: %d/d, burst: %[1]d", quota)))
	f.send(ctx, quota+waiting, 1, 0)
	f.awaitStarts(ctx, quota)
	f.fail(pause(ctx, f.window/12))
	f.configure(taskLimit("rate: 100/s"))
	began := time.Now()
	f.fail(f.command(ctx, "", "reload"))
	f.awaitStarts(ctx, quota+waiting)
	return []backlogRow{{
		Figure: fmt.Sprintf("time for %d jobs after a limit is raised to 100/s", waiting), Unit: "s", Value: time.Since(began).Seconds(),
		Against: "the new rate", Baseline: float64(waiting) / 100,
	}}
}

func (f *backlogFixture) manyKeys(ctx context.Context) []backlogRow {
	timePerJob := func(c backlogConfig, jobs int) float64 {
		f.start(ctx, c)
		began := time.Now()
		f.send(ctx, jobs, jobs, 0)
		f.awaitStarts(ctx, jobs)
		return milliseconds(time.Since(began)) / float64(max(f.starts(), 1))
	}
	keys := f.scaled(100_000)
	return []backlogRow{{
		Figure: fmt.Sprintf("time for each job with a quota for %d keys", keys), Unit: "ms", Value: timePerJob(taskLimit("rate: 5/d, burst: 5, per: 'arg:0'"), keys),
		Against: "no limit", Baseline: timePerJob(backlogConfig{}, keys),
	}}
}
