package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/config"
)

func withPoolKeys(t *testing.T, keys string) *config.File {
	t.Helper()
	f, err := config.Parse(strings.NewReader("version: 1\npools:\n  w: {mode: process, process: {command: [sh]}, "+keys+"}"), "magne.yaml", nil)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestKeysWithoutEffectGetAWarning(t *testing.T) {
	for keys, want := range map[string]string{
		"size: {max: 2, mode: static, spare: 1}":             "size.spare",
		"size: {max: 2, mode: static, idle_ttl: 1s}":         "size.idle_ttl",
		"size: {max: 2, mode: static, scale_up_after: 1s}":   "size.scale_up_after",
		"size: {max: 2, mode: static, share: g}":             "size.share",
		"app: a, codec: celery, retry: {max_attempts: 3}":    "retry.max_attempts",
		"size: {max: 2, mode: static, share: g, running: 1}": "[]",
		"size: {max: 2, spare: 1, share: g}":                 "[]",
		"app: a, codec: celery":                              "[]",
		"retry: {max_attempts: 3}":                           "[]",
	} {
		if got := fmt.Sprint(withPoolKeys(t, keys).Warnings()); !strings.Contains(got, want) {
			t.Errorf("%s: got the warnings %s, want %s", keys, got, want)
		}
	}
}

func TestDiffWarnsThatAQueueCannotChange(t *testing.T) {
	for keys, want := range map[string]bool{
		"priorities: 5": true, "queue_arguments: {x-max-length: 9}": true, "codec: celery": true,
		"priorities: 5, queue: other": false, "priorities: 5, declare: passive": false, "max_body: 2MiB": false,
		"queue_arguments: {x-delivery-limit: 100}": false,
	} {
		text := config.Diff(withPoolKeys(t, ""), withPoolKeys(t, keys))[0].Text
		if strings.Contains(text, "an existing queue cannot change") != want {
			t.Errorf("%s: got %q", keys, text)
		}
	}
}
