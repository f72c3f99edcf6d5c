package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/supervisor"
)

// AddReplica merges the status of the replica with the given number into all. A pool that is stopped,
// stuck or paused in any replica is reported as such. Otherwise its condition is computed from the
// totals.
func AddReplica(all *control.Work, number int, one control.Work, now time.Time) {
	all.Connected = cmp.Or(all.Connected, one.Connected)
	all.Asked = cmp.Or(all.Asked, one.Asked)
	for _, trouble := range one.Troubles {
		all.Troubles = append(all.Troubles, fmt.Sprintf("copy/%d: %s", number, trouble))
	}
	all.Warnings = control.Distinct(append(all.Warnings, one.Warnings...))
	for _, p := range one.Pools {
		p.Nodes = []string{control.At(p.Pool, number)}
		if i := slices.IndexFunc(all.Pools, func(q control.PoolWork) bool { return q.Pool == p.Pool }); i >= 0 {
			addFigures(&all.Pools[i], &p)
			addCondition(&all.Pools[i], &p, now)
		} else {
			all.Pools = append(all.Pools, p)
		}
	}
}

func addCondition(sum, p *control.PoolWork, now time.Time) {
	const partly = " This applies to only some replicas."
	still := func(c control.Condition) bool { return c.Rank() <= control.Stuck.Rank() || c == control.Paused }
	allStandBy := sum.Sentence == standby && p.Sentence == standby
	if !still(sum.Condition) && !still(p.Condition) && !allStandBy {
		failing := sum.Condition == control.Failing || p.Condition == control.Failing
		failure := deadLetters(sum, now)
		if failure == "" && failing && sum.FailedInARow >= leastFailed {
			failure = noSuccess(sum.FailedInARow, sum.FailingSince, now)
		}
		if failure != "" || !failing { // otherwise the totals do not show why a replica is failing, so keep its sentence
			sum.Condition, sum.StopsAt, sum.Sentence = flow(sum, now, failure)
			return
		}
	}
	if sum.Condition == p.Condition {
		return
	}
	if p.Condition.Rank() < sum.Condition.Rank() {
		sum.Condition = p.Condition
		sum.StopsAt = p.StopsAt
		sum.Sentence = p.Sentence
	}
	sum.Sentence = strings.TrimSuffix(sum.Sentence, partly) + partly
}

// addFigures adds one replica's numbers for a pool to sum. It counts the queue's numbers only once,
// because all replicas consume the same queue.
func addFigures(sum, p *control.PoolWork) {
	sum.Nodes = append(sum.Nodes, p.Nodes...)
	sum.Messages = cmp.Or(sum.Messages, p.Messages)
	sum.Usual = max(sum.Usual, p.Usual)
	sum.Consumers = cmp.Or(sum.Consumers, p.Consumers)
	sum.DeadLetters = cmp.Or(sum.DeadLetters, p.DeadLetters)
	sum.NotFailed += p.NotFailed
	sum.Sleeping = max(sum.Sleeping, p.Sleeping)
	sum.Awaiting = max(sum.Awaiting, p.Awaiting)
	sum.Replacements = max(sum.Replacements, p.Replacements)
	sum.OtherDelayed = max(sum.OtherDelayed, p.OtherDelayed)
	if p.Backlog.Total() > sum.Backlog.Total() {
		sum.Backlog = p.Backlog
	}
	if p.Advice == "" { // a setting applies to all replicas, so it must help each of them
		sum.Advice = ""
	}
	sum.Predictable = sum.Predictable && p.Predictable
	addFailures(sum, p)
	sum.Scheduled += p.Scheduled
	sum.KeepsRecords = sum.KeepsRecords || p.KeepsRecords
	sum.Revokes = sum.Revokes || p.Revokes
	sum.Queued += p.Queued
	sum.Running += p.Running
	sum.Deferred += p.Deferred
	if p.DeferredUntil.After(sum.DeferredUntil) {
		sum.DeferredUntil = p.DeferredUntil
	}
	sum.Workers += p.Workers
	sum.Size += p.Size
	sum.MinSize += p.MinSize
	sum.MaxSize += p.MaxSize
	sum.Paused = sum.Paused || p.Paused
	for _, other := range p.Throttles {
		if i := slices.IndexFunc(sum.Throttles, func(t supervisor.Throttle) bool { return t.Name == other.Name }); i >= 0 {
			sum.Throttles[i].Waiting += other.Waiting
		}
	}
	sum.PerMinute += p.PerMinute
	if sum.Throttle != nil && p.Throttle != nil {
		sum.Throttle.Waiting += p.Throttle.Waiting
	}
	if p.LastFinished.After(sum.LastFinished) {
		sum.LastFinished = p.LastFinished
	}
	for _, m := range p.Hour {
		i, there := slices.BinarySearchFunc(sum.Hour, m, func(a, b control.Minute) int { return a.Start.Compare(b.Start) })
		if !there {
			sum.Hour = slices.Insert(sum.Hour, i, control.Minute{Start: m.Start})
		}
		addMinute(&sum.Hour[i], m)
	}
}

func addFailures(sum, p *control.PoolWork) {
	sum.FromRecords = sum.FromRecords || p.FromRecords
	if sum.FromRecords {
		sum.Retrying = max(sum.Retrying, p.Retrying)
	} else {
		sum.Retrying += p.Retrying
	}
	sum.FailedInARow += p.FailedInARow
	sum.Overdue += p.Overdue
	sum.Crashes += p.Crashes
	sum.DroppedResults = sum.DroppedResults.Plus(p.DroppedResults)
	sum.NextRetry = earlier(sum.NextRetry, p.NextRetry)
	sum.FailingSince = earlier(sum.FailingSince, p.FailingSince)
	sum.LastError = cmp.Or(sum.LastError, p.LastError)
	sum.LastCrash = cmp.Or(sum.LastCrash, p.LastCrash)
}

// earlier returns the earlier of two times, ignoring one that is zero.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
