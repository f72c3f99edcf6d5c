package process

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/task"
)

// Scheduler receives the schedules that workers declare in their code.
type Scheduler interface {
	// Prepare validates the tasks and schedules in a worker's hello frame, without changing anything.
	// If it returns an error, the worker fails to start. Otherwise adopt is called to activate the
	// schedules. Neither function may block.
	Prepare(pool string, tasks []string, schedules []task.Schedule) (adopt func(), err error)
}

// effAdopt activates the schedules of a worker.
type effAdopt struct{ adopt func() }

func (effAdopt) isEffect() {}

// checkHello validates a hello frame. It returns the function that activates the worker's schedules,
// or the reason why the worker cannot be used.
func checkHello(f *mwp.Frame, o *Options) (adopt func(), err error) {
	if err = mwp.CheckHello(f, o.Tasks); err != nil || o.Scheduler == nil {
		return nil, err
	}
	var schedules []task.Schedule
	if slices.Contains(f.Caps, mwp.CapSchedules) {
		if err = json.Unmarshal(f.Body, &schedules); err != nil {
			return nil, fmt.Errorf("cannot decode the worker's schedules: %w", err)
		}
	}
	return o.Scheduler.Prepare(o.Pool, f.Tasks, schedules)
}
