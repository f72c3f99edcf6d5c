package process

import (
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

// programReceiver is a Scheduler that receives all that workers declare.
type programReceiver interface {
	// PrepareProgram is called instead of Prepare.
	PrepareProgram(pool string, tasks []string, declared mwp.Declarations) (adopt func(), err error)
}

// effAdopt activates the schedules and policies of a worker.
type effAdopt struct{ adopt func() }

func (effAdopt) isEffect() {}

// checkHello validates a hello frame. It returns the function that activates the worker's schedules
// and policies, or the reason why the worker cannot be used.
func checkHello(f *mwp.Frame, o *Options) (adopt func(), err error) {
	if err = mwp.CheckHello(f, o.Tasks); err != nil || o.Scheduler == nil {
		return nil, err
	}
	declared, err := mwp.DeclarationsOf(f)
	if err != nil {
		return nil, err
	}
	if receiver, ok := o.Scheduler.(programReceiver); ok {
		return receiver.PrepareProgram(o.Pool, f.Tasks, declared)
	}
	return o.Scheduler.Prepare(o.Pool, f.Tasks, declared.Schedules)
}
