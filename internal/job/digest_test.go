package job

import (
	"testing"

	"github.com/magne-actors/magne-actors/task"
)

// Records keep their digest. If it changed, a job that is delivered again would count as another job.
func TestDigestIsStable(t *testing.T) {
	for want, m := range map[int64]*task.Message{
		5328825241907077891: {Name: "a"},
		6037093097683702557: {Name: "a<b", Args: []byte(`[ 1.0 ]`), Kwargs: []byte(`{"b": null, "a": "\u00eb"}`), Then: []task.Job{{Name: "next"}}},
		8840892017326899203: {Name: "a", Args: []byte(`[NaN]`)},
	} {
		if got := Digest(m); got != want {
			t.Errorf("%s %s: got %d, want %d", m.Name, m.Args, got, want)
		}
	}
}
