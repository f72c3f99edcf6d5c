package process

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/task"
)

// Scheduler takes the schedules that workers have in their code.
type Scheduler interface {
	// Prepare checks what a worker of a pool has said in its hello, and changes nothing. An error
	// keeps the worker from starting; otherwise adopt is called. Neither may block.
	Prepare(pool string, tasks []string, schedules []task.Schedule) (adopt func(), err error)
}

// effAdopt has the schedules of a worker count.
type effAdopt struct{ adopt func() }

func (effAdopt) isEffect() {}

// checkHello returns what is to be done about the schedules of a hello, or why the worker is of no use.
func checkHello(f *mwp.Frame, o *Options) (adopt func(), err error) {
	if err = mwp.CheckHello(f, o.Tasks); err != nil || o.Scheduler == nil {
		return nil, err
	}
	var schedules []task.Schedule
	if slices.Contains(f.Caps, mwp.CapSchedules) {
		if err = json.Unmarshal(f.Body, &schedules); err != nil {
			return nil, fmt.Errorf("the schedules of the worker: %w", err)
		}
	}
	return o.Scheduler.Prepare(o.Pool, f.Tasks, schedules)
}
