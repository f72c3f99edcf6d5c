package dedup_test

import (
	"testing"

	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/dedup"
)

// Users' databases hold these keys, so they must never change.
func TestKeysKeepTheirFormat(t *testing.T) {
	for _, c := range []struct{ id, revision, want string }{
		{"", "", ""},
		{"", "7", ""},
		{"a", "", "work/sync/a"},
		{"a@7", "", "work/sync/a@7"},
		{"a", "7", "work%2Fsync%2Fa@7"},
		{"a", "8", "work%2Fsync%2Fa@8"},
		{"a/1", "7", "work%2Fsync%2Fa%2F1@7"},
		{"a%2F1", "7", "work%2Fsync%2Fa%252F1@7"},
	} {
		m := &task.Message{Queue: "work", Name: "sync", ID: c.id, Headers: map[string]string{"magne-revision": c.revision}}
		if got := dedup.KeyOf(m); got != c.want {
			t.Errorf("id %q with revision %q: got the key %q, want %q", c.id, c.revision, got, c.want)
		}
	}
}
