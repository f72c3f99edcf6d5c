package actors_test

import (
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/config"
)

func TestReplacePoolDoesWhatDiffSays(t *testing.T) {
	for keys, want := range map[string]string{ // N changes from 1 to 2
		"workers: N": "scale", "size: N": "scale", "size: {max: N}": "scale", "size: {min: N, max: 4}": "scale",
		"size: {max: 4, spare: N, idle_ttl: Ns, scale_up_after: Ns, share: gN}": "scale",
		"size: {max: N, mode: static, share: g, running: 1}":                    "scale",
		"size: {max: N}, store: true":                                           "scale",
		"shared: true, workers: N0":                                             "scale",

		"start_timeout: Ns": "roll", "timeout: Ns": "roll", "timeout: {soft: Ns}": "roll", "watchdog: Ns": "roll", "max_lost: N": "roll",
		"recycle: {max_tasks: N}": "roll", "logs: {burst: N}": "roll", "reload: {max_unready: N}": "roll",

		"shared: true, workers: N":                            "restart",
		"size: {max: 4, share: gN, running: 1}":               "restart",
		"size: {max: 4, mode: static, share: gN, running: 1}": "restart",
		"size: {max: 4, mode: static, share: g, running: N}":  "restart",
		"size: {max: 4, max_starting: N}":                     "restart",
	} {
		oldFile, old := processPoolWith(t, strings.ReplaceAll(keys, "N", "1"))
		nextFile, next := processPoolWith(t, strings.ReplaceAll(keys, "N", "2"))
		said, done := config.Diff(oldFile, nextFile)[0].Action, actors.EffectOfReplacing(old, next)
		if said != want || done != want {
			t.Errorf("%s: diff says %s and the reload does %s, want %s", keys, said, done, want)
		}
	}
}

func processPoolWith(t *testing.T, keys string) (*config.File, actors.Pool) {
	t.Helper()
	text := "version: 1\npools:\n  w: {mode: process, process: {command: [cat]}, " + keys + "}"
	f, err := config.Parse(strings.NewReader(text), "magne.yaml", nil)
	if err != nil {
		t.Fatal(err)
	}
	o, err := f.Options(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	return f, o.Pools[0]
}
