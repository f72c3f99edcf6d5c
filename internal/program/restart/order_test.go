package restart

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/supervisor"
)

// replaceEightPools replaces the two processes of each of eight pools. Each takes 3 s, and broken fails.
func replaceEightPools(t *testing.T, broken string) (r *replacement, output string) {
	var out strings.Builder
	r = &replacement{progress: func(done, all int) { fmt.Fprintf(&out, "replaced %d of %d processes\n", done, all) }}
	for i := range 16 {
		r.nodes = append(r.nodes, &supervisor.Node{ID: fmt.Sprintf("q%d/%d", i/2, i%2+1)})
	}
	r.replace = func(_ context.Context, n *supervisor.Node) error {
		<-time.After(3 * time.Second)
		if n.ID == broken {
			return errors.New("no such module")
		}
		return nil
	}
	r.run(t.Context())
	return r, out.String()
}

func TestWorkerRestartReplacesSeveralPoolsAtOnceAndShowsItsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		r, output := replaceEightPools(t, "")
		if took := time.Since(began); took != 15*time.Second || len(r.replaced()) != 16 || r.err != nil {
			t.Errorf("got %v and %v after %v, want all 16 after 15s", r.replaced(), r.err, took)
		}
		if !strings.HasPrefix(output, "replaced 1 of 16 processes\n") {
			t.Errorf("got the output %q", output)
		}
	})
}

func TestWorkerRestartTriesNoFurtherProcessIfTheFirstFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if r, _ := replaceEightPools(t, "q0/1"); r.failed != "q0/1" || len(r.replaced()) > 0 {
			t.Errorf("got a failure of %q, and replaced %v", r.failed, r.replaced())
		}
	})
}
