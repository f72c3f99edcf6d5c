package jobstore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// versionedJob returns its argument, which is the version of its schedule's definition.
var versionedJob = magne.Job[int]{Name: "hello", Queue: "work"}

// noSchedule is the version of a schedule that does not exist.
const noSchedule = 0

// scheduleCall is a call that was repeated until it succeeded.
type scheduleCall struct {
	began, returned time.Time
	version         int
}

// scheduleHistory is what an application has done to one schedule.
type scheduleHistory struct {
	magne.Schedule
	only  []time.Time // the times of a cron schedule during the test
	calls []scheduleCall
}

// set defines that version, or deletes the schedule. It repeats the call after an error, as the guide says.
func (h *scheduleHistory) set(ctx context.Context, to magne.Caller, version int) (err error) {
	began := time.Now()
	for time.Since(began) < testenv.Timeout && ctx.Err() == nil && !errors.Is(err, jobstore.ErrInvalid) {
		attempt, cancel := context.WithTimeout(ctx, 2*time.Second)
		if version == noSchedule {
			err = magne.Unschedule(attempt, to, h.Name)
		} else {
			_, err = versionedJob.SetSchedule(attempt, to, h.Schedule, version)
		}
		cancel()
		if err == nil {
			h.calls = append(h.calls, scheduleCall{began, time.Now(), version})
			return nil
		}
	}
	return errors.Join(err, ctx.Err())
}

// versionsAt returns the versions that the run for a time may have. The store's clock counts milliseconds.
func (h *scheduleHistory) versionsAt(at time.Time) []int {
	possible := []int{noSchedule}
	if h.Cron != "" && !slices.ContainsFunc(h.only, at.Equal) {
		return possible
	}
	for _, c := range h.calls {
		switch {
		case c.returned.Before(at):
			possible = []int{c.version}
		case c.began.Before(at):
			possible = append(possible, c.version)
		}
	}
	return possible
}

// writeZone writes a time zone whose clock shows that hour at a time, and is then set forward by shift.
func writeZone(t *testing.T, dir, name string, at time.Time, hour int, shift time.Duration) {
	const day = 24 * 3600
	before := int32(hour*3600) - int32(at.Unix()%day)
	if before < -day/2 {
		before += day
	}
	type localTime struct {
		Offset            int32
		Summer, NameIndex uint8
	}
	file := struct { // RFC 8536, version 1
		Magic     [20]byte
		Counts    [6]uint32
		Change    int32
		TypeAfter uint8
		Types     [2]localTime
		Names     [4]byte
	}{
		[20]byte{'T', 'Z', 'i', 'f'},
		[6]uint32{3: 1, 4: 2, 5: 4},
		int32(at.Unix()),
		1,
		[2]localTime{{Offset: before}, {Offset: before + int32(shift.Seconds())}},
		[4]byte{'T', 'S', 'T'},
	}
	data := must(binary.Append(nil, binary.BigEndian, file))(t)
	want(t, "the error of writing the zone", os.WriteFile(filepath.Join(dir, name), data, 0o600), nil)
}

// acrossDaylightSaving returns schedules in two time zones whose clocks change at that time.
func acrossDaylightSaving(t *testing.T, zones string, change time.Time) (all []*scheduleHistory) {
	writeZone(t, zones, "Spring", change, 2, time.Hour)
	writeZone(t, zones, "Autumn", change, 3, -time.Hour)
	for _, c := range []struct {
		zone, cron string
		runs       bool
	}{
		{"Spring", "0 2 * * *", true}, // the skipped time runs at 03:00
		{"Spring", "0 3 * * *", true},
		{"Spring", "0 * * * *", true},
		{"Autumn", "0 2 * * *", false}, // the first 02:00 was an hour ago
		{"Autumn", "0 3 * * *", false},
		{"Autumn", "0 * * * *", true},
	} {
		h := &scheduleHistory{Schedule: magne.Schedule{Name: fmt.Sprintf("%s/%d", c.zone, len(all)), Cron: c.cron, Timezone: c.zone}}
		if c.runs {
			h.only = []time.Time{change}
		}
		all = append(all, h)
	}
	return all
}

// keepChanging changes and deletes the schedules until stop is closed, and then deletes them.
func keepChanging(ctx context.Context, to magne.Caller, all []*scheduleHistory, stop <-chan struct{}) (err error) {
	random := testenv.Rand()
	pace := time.NewTicker(200 * time.Millisecond)
	defer pace.Stop()
	for version := 2; err == nil; version++ {
		select {
		case <-pace.C:
		case <-stop:
			for _, h := range all {
				err = errors.Join(err, h.set(ctx, to, noSchedule))
			}
			return err
		}
		h := all[random.IntN(len(all))]
		if h.Cron == "" && random.IntN(4) == 0 {
			err = h.set(ctx, to, noSchedule)
		} else {
			err = h.set(ctx, to, version)
		}
	}
	return err
}

// wrongRuns compares the records with the histories, for each second of a period.
func wrongRuns(ctx context.Context, a *instance.App, all []*scheduleHistory, from, to time.Time) (wrong []string, runs int) {
	results := map[string]string{}
	for f := (jobstore.Filter{State: jobstore.Done, Limit: jobstore.MaxLimit}); ; {
		page, err := jobsOf(a).List(ctx, f)
		if err != nil {
			return []string{err.Error()}, 0
		}
		for _, r := range page.Jobs {
			r, _ = jobsOf(a).Get(ctx, r.ID) // a list has no results
			results[r.ID] = string(r.Result)
		}
		if f.After = page.Next; f.After == "" {
			break
		}
	}
	runs = len(results)
	for _, h := range all {
		for at := from.Truncate(time.Second); at.Before(to); at = at.Add(time.Second) {
			id := h.Name + "/" + at.UTC().Format(time.RFC3339)
			got := noSchedule
			fmt.Sscanf(results[id], "[%d]", &got)
			delete(results, id)
			if possible := h.versionsAt(at); !slices.Contains(possible, got) {
				wrong = append(wrong, fmt.Sprintf("%s has the version %d, want one of %v", id, got, possible))
			}
		}
	}
	for id := range results {
		wrong = append(wrong, id+" is unexpected")
	}
	return wrong, runs
}

// An application keeps changing its schedules, while two instances are killed and frozen and daylight saving time
// begins and ends.
func TestStoredSchedulesUnderFaults(t *testing.T) {
	onBoth(t, func(t *testing.T, r *instance.Queues) {
		url := "sqlite:" + filepath.Join(t.TempDir(), "jobs.db")
		if strings.HasSuffix(t.Name(), "/RabbitMQ") {
			url = testenv.StartPostgres(t).URL
		}
		zones := t.TempDir()
		setup := instance.Setup{
			URL: r.URL, Top: fmt.Sprintf("store: {url: %q, lease: 4s}", url), Env: []string{"ZONEINFO=" + zones},
			Pools: "work: {store: true, retry: {initial: 100ms, max: 100ms, max_attempts: 20}, tasks: {hello: {builtin: echo}}}",
		}
		apps := []*instance.App{instance.Start(t, setup), instance.Start(t, setup)}
		client := must(publisher.New(publisher.Options{Dialer: amqp.Dialer{URL: r.URL}}))(t)
		defer client.Close(t.Context())

		began := time.Now()
		change := began.Add(8 * time.Second).Truncate(time.Second)
		all := acrossDaylightSaving(t, zones, change)
		for i := range 18 {
			all = append(all, &scheduleHistory{Schedule: magne.Schedule{Name: fmt.Sprint("customer/", i), Every: time.Second}})
		}
		for _, h := range all {
			want(t, "the error of creating "+h.Name, h.set(t.Context(), client, 1), nil)
		}
		stop := make(chan struct{})
		var changers sync.WaitGroup
		stopChanging := sync.OnceFunc(func() {
			close(stop)
			changers.Wait()
		})
		defer stopChanging()
		for some := range slices.Chunk(all, 4) {
			changers.Go(func() {
				if err := keepChanging(t.Context(), client, some, stop); err != nil {
					t.Error(err)
				}
			})
		}

		// Each fault begins just after a full second, when the instances are sending runs.
		random := testenv.Rand()
		awaitSending := func(after time.Duration) {
			<-time.After(time.Until(time.Now().Add(after).Truncate(time.Second).Add(time.Second + time.Duration(random.IntN(300))*time.Millisecond)))
		}
		kill := func(a *instance.App) {
			awaitSending(0)
			a.Kill()
			a.Again(t, setup)
			a.Healthy()
		}
		kill(apps[0])
		kill(apps[1])
		awaitSending(0)
		want(t, "the error of freezing", testenv.Freeze(apps[0].Cmd.Process), nil)
		awaitSending(11 * time.Second) // longer than the reservation of a row
		want(t, "the error of thawing", testenv.Thaw(apps[0].Cmd.Process), nil)
		for i := range 4 {
			kill(apps[1-i%2])
		}
		stopChanging()

		ended := time.Now()
		testenv.Eventually(t, "each run has the definition of its time", func() (bool, any) {
			wrong, runs := wrongRuns(t.Context(), apps[0], all, began, ended)
			return len(wrong) == 0 && runs > 100, fmt.Sprint(runs, " runs\n", strings.Join(wrong, "\n"))
		})
		want(t, "the schedules that are left", len(must(magne.Schedules(t.Context(), client, ""))(t)), 0)
		r.Holds("work", 0)
		want(t, "the dead letters", r.Ready(instance.Dead("work")), 0)
	})
}
