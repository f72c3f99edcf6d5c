package actors

import (
	"strings"
	"syscall"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor/process"
)

// A signal for a worker that has no process says what there is in its place. The test does not use synctest,
// because the pool calls signal.Notify, and a program's first such call cannot be made in a bubble.
func TestSignalWithoutAProcess(t *testing.T) {
	oneshot := Pool{Mode: Oneshot, Slots: 2, Process: &process.Options{Spec: process.Spec{Command: []string{"true"}}}}
	r := wallRig(t, withQueue(oneshot))
	for id, want := range map[string]string{
		"work/1":    "mode oneshot",
		"pool:work": "no process of its own",
		"nobody":    "no such child",
	} {
		testenv.Eventually(t, "a signal for "+id+" is refused with "+want, func() (bool, any) { // the pool may still be starting
			err := r.system.Signal(id, syscall.SIGTERM)
			return err != nil && strings.Contains(err.Error(), want), err
		})
	}
	r.expect(r.finish())
}
