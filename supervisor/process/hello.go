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

// policyReceiver is a Scheduler that also receives the policies that workers declare for their tasks.
type policyReceiver interface {
	// PreparePolicies is like Prepare, for the policies and their parameters.
	PreparePolicies(pool string, tasks []string, declared mwp.Declarations) (adopt func(), err error)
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
	adoptSchedules, err := o.Scheduler.Prepare(o.Pool, f.Tasks, declared.Schedules)
	receiver, ok := o.Scheduler.(policyReceiver)
	if err != nil || !ok {
		return adoptSchedules, err
	}
	adoptPolicies, err := receiver.PreparePolicies(o.Pool, f.Tasks, declared)
	return func() {
		adoptPolicies()
		adoptSchedules()
	}, err
}
