package config_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/store"
)

const recordingPool = "\npools: {p: {workers: 4, unique: {hello: 'arg:0'}, tasks: {hello: {builtin: echo}}}}"

func TestStore(t *testing.T) {
	plain, implied := parsed(t, anyPool), parsed(t, recordingPool)
	if plain.HasStore() || implied.StoreURL() != "sqlite:magne-data/jobs.db" {
		t.Errorf("got a store without being asked: %v; default URL: %q", plain.HasStore(), implied.StoreURL().Reveal())
	}
	o, err := implied.Options(nil, nil)
	if p := o.Pools[0]; err != nil || !p.Store || p.Unique["hello"] != actors.Key("arg:0") || p.High != 8 {
		t.Errorf("got %+v, %v, want a pool with records, a unique key and high 8", p, err)
	}
	full := parsed(t, "store: {url: 'postgres://u:hunter2@db/jobs', keep: 1h, keep_failed: 2h, lease: 5s}"+recordingPool)
	want := store.Options{Keep: time.Hour, KeepFailed: 2 * time.Hour, Lease: 5 * time.Second, Name: "postgres://u@db/jobs"}
	if diff := cmp.Diff(want, full.StoreOptions(nil)); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	for _, pair := range [][2]*config.File{{plain, implied}, {implied, full}} {
		if c := config.Diff(pair[0], pair[1])[0]; c.Action != config.ActionManual || strings.Contains(c.Text, "hunter2") {
			t.Errorf("got %+v, want a change that needs a restart and shows no password", c)
		}
	}
}

func TestRecordsRaiseOnlyTheAutomaticLowWatermark(t *testing.T) {
	for keys, want := range map[string]config.Watermarks{
		"store: true":                          {High: 200, Low: 150},
		"store: true, watermarks: {high: 200}": {High: 200, Low: 100},
		"store: true, watermarks: {low: 20}":   {High: 200, Low: 20},
		"store: false":                         {High: 100, Low: 99},
	} {
		f := parsed(t, "pools: {p: {workers: 100, "+keys+", tasks: {hello: {builtin: echo}}}}")
		if got := f.Pools[0].Watermarks; got != want {
			t.Errorf("%s: got %+v, want %+v", keys, got, want)
		}
	}
}

func TestStoreErrors(t *testing.T) {
	for text, want := range map[string]string{
		"broker: {url: 'amqp://h/'}" + recordingPool:                                         "store.url: missing",
		"store: {url: 'postgres://u:a@hunter2@db/jobs'}" + recordingPool:                     "store.url: the URL is ambiguous",
		"pools: {p: {unique: {helo: task}, tasks: {hello: {builtin: echo}}}}":                "the pool has no such task",
		"pools: {p: {unique: {hello: product}, tasks: {hello: {builtin: echo}}}}":            "kwarg:NAME",
		"pools: {p: {store: false, unique: {hello: task}, tasks: {hello: {builtin: echo}}}}": "unique jobs need records",
		"pools: {p: {unique: {a: task}, codec: celery, app: shop}}":                          "not available with app",
		"pools: {p: {queue: magne.v1.jobs, tasks: {hello: {builtin: echo}}}}":                "is reserved",
	} {
		_, err := config.Parse(strings.NewReader("version: 1\n"+text), "magne.yaml", nil)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestClaimAheadWarnsWhereItHasNoEffect(t *testing.T) {
	const (
		hello   = "tasks: {hello: {builtin: echo}}"
		program = "mode: process, process: {command: [sh]}"
	)
	for keys, want := range map[string]string{
		"store: true, workers: 2, " + hello:                                              "",
		"store: true, workers: 1, " + program:                                            "",
		"workers: 2, unique: {a: task}, tasks: {a: {builtin: echo}, b: {builtin: echo}}": "",
		"workers: 2, " + hello:                                                           "keeps no records",
		"store: true, workers: 1, " + hello:                                              "one job at a time",
		"store: true, workers: 1, concurrency: 1, " + program:                            "one job at a time",
		"store: true, workers: 2, fair: {by: task}, " + hello:                            "fair queuing",
		"store: true, workers: 2, throttle: slow, " + hello:                              "a throttle",
		"store: true, size: {min: 1, max: 4, share: a, running: 2}, " + program:          "size.running",
		"store: true, codec: celery, app: shop":                                          "Celery or Dramatiq",
		"workers: 2, unique: {hello: task}, " + hello:                                    "are unique",
	} {
		f := parsed(t, "throttles: {slow: {rate: 1/s}}\npools: {p: {claim_ahead: true, "+keys+"}}")
		got := ""
		for _, w := range f.Warnings() {
			if w.Path == "pools.p.claim_ahead" {
				got = w.Message
			}
		}
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got the warning %q, want %q", keys, got, want)
		}
	}
}

func TestClaimAheadIsOffUnlessItIsSet(t *testing.T) {
	for keys, want := range map[string]bool{"store: true": false, "store: true, claim_ahead: true": true} {
		o, err := parsed(t, "pools: {p: {"+keys+", tasks: {hello: {builtin: echo}}}}").Options(nil, nil)
		if err != nil || o.Pools[0].ClaimAhead != want {
			t.Errorf("%s: got %+v, %v", keys, o.Pools, err)
		}
	}
}

func TestClaimAheadIsReloaded(t *testing.T) {
	const pool = "pools: {p: {store: true, mode: process, process: {command: [sh]}"
	changes := config.Diff(parsed(t, pool+"}}"), parsed(t, pool+", claim_ahead: true}}"))
	if len(changes) != 1 || changes[0].Action != config.ActionRestart || !cmp.Equal(changes[0].Keys, []string{"claim_ahead"}) {
		t.Errorf("got %+v, want a restart of the pool", changes)
	}
}

func TestMaxResultIsRefusedWithAdvice(t *testing.T) {
	_, err := config.Parse(strings.NewReader("version: 1\nstore: {max_result: 1MiB}"+recordingPool), "magne.yaml", nil)
	if err == nil || !strings.Contains(err.Error(), "store.max_result: unknown key: remove it; the max_body of a pool") {
		t.Errorf("got %v, want advice about max_body", err)
	}
}
