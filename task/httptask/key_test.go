package httptask_test

import (
	"net/http"
	"testing"

	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/httptask"
)

func TestEachJobOfAReusedIDHasItsOwnIdempotencyKey(t *testing.T) {
	keys := make(chan string, 1)
	url := serve(t, func(_ http.ResponseWriter, r *http.Request) { keys <- r.Header.Get("Idempotency-Key") })
	h := mustNew(t, httptask.Options{URL: url})
	for _, c := range []struct{ id, revision, want string }{
		{"a", "", "a"},
		{"a", "7", "a%407"},
		{"a@7", "", "a@7"},
		{"a%407", "", "a%25407"},
		{"", "7", ""},
	} {
		if err := h.Handle(t.Context(), &task.Message{Name: "sync", ID: c.id, Headers: map[string]string{"magne-revision": c.revision}}); err != nil {
			t.Fatal(err)
		}
		if got := <-keys; got != c.want {
			t.Errorf("id %q with revision %q: got the key %q, want %q", c.id, c.revision, got, c.want)
		}
	}
}
