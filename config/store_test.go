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

func TestClaimAheadIsRefusedWithAdvice(t *testing.T) {
	const file = "version: 1\npools: {p: {store: true, claim_ahead: true, tasks: {hello: {builtin: echo}}}}"
	_, err := config.Parse(strings.NewReader(file), "magne.yaml", nil)
	if err == nil || !strings.Contains(err.Error(), "pools.p.claim_ahead: unknown key: remove it; every pool with records") {
		t.Errorf("got %v, want advice to remove the key", err)
	}
}

func TestMaxResultIsRefusedWithAdvice(t *testing.T) {
	_, err := config.Parse(strings.NewReader("version: 1\nstore: {max_result: 1MiB}"+recordingPool), "magne.yaml", nil)
	if err == nil || !strings.Contains(err.Error(), "store.max_result: unknown key: remove it; the max_body of a pool") {
		t.Errorf("got %v, want advice about max_body", err)
	}
}
