// Package process runs the tasks of a pool in OS processes. A Slot keeps one long-running worker
// process, which uses the worker protocol MWP/1 (package internal/mwp). A Oneshot starts a new
// process for each task.
//
//	host, err := process.NewHost(process.HostOptions{})
//	...
//	slot := process.NewSlot("mail/1", process.Options{
//		Pool: "mail", Host: host,
//		Spec: process.Spec{Command: []string{"python3", "worker.py"}},
//	})
//	child := supervisor.Child{
//		ID: "mail/1", Producer: slot.Actor, Shutdown: time.Minute, Inspect: slot.Inspect,
//		Kill: func(*actor.PID, int) { _ = slot.Kill() },
//	}
//	...
//	err = slot.Run(ctx, message)
//
// A Slot survives restarts of both its process and its actor. If a process dies before it has
// completed a task, the actor exits with an error. The supervisor then restarts the actor with a
// backoff, and parks the pool if the failures continue. It parks the pool immediately if a restart
// cannot help, for example because the worker does not define the pool's tasks. If a process dies
// later, or is killed for a task's timeout, the slot replaces it without involving the supervisor.
//
// Child.Shutdown should be longer than DrainTimeout plus Timeout.KillAfter.
//
// # Guarantees
//
//   - Slot.Run returns the worker's reply or the reason why there is none, and does not return while
//     the task may still be running. The exception is a bug that makes the actor panic: its processes
//     are killed, but Run does not wait for them to exit.
//   - One task's timeout or cancellation interrupts no other task while their process responds.
//   - A process holds at most Pipeline plus Ahead tasks. It gets them in order, and only between its
//     hello frame and the drain frame.
//   - A task is written to a busy process only if it can be taken back from the pipe. Any other task
//     waits in the slot.
//   - At most one process of a slot gets new tasks. Its replacement may be starting, and older
//     processes may be finishing their tasks. With Options.StopFirst, a slot has at most one process.
//   - When Recycle or Replace succeeds, the process that gets new tasks was started after the call.
//   - A misbehaving or unresponsive process cannot harm this program. A process that violates the
//     protocol is killed with all its descendants.
//   - At most 64 frames from a process, each with one body, are buffered. A process that sends more
//     blocks in its write.
//   - When a slot's actor has exited, its processes have exited and been reaped, unless the actor
//     panicked or was abandoned.
//   - Secrets are redacted from errors, logs and inspections, unless the process transforms them
//     before it prints them.
//
// # Blocking
//
// Run and Offer block until the task has ended. Recycle and Replace block until the new process is
// ready or ctx ends. Submit, Signal, Kill and Inspect do not block.
//
// # Testing
//
// A slot's decisions are made by a pure state machine, which is tested on its own. Test code that
// uses a Slot with a real process, such as a shell script (sdk/sh) or the test binary itself.
//
// docs/workers.md describes worker processes for operators.
package process
