// Package child makes a Go program a worker process of magne-actors.
//
//	func main() {
//		mux := task.NewMux()
//		mux.Handle("resize", task.Func(resize))
//		if err := child.Serve(context.Background(), mux, child.Options{}); err != nil {
//			fmt.Fprintln(os.Stderr, err)
//			os.Exit(1)
//		}
//	}
//
// Name this program in a pool's process.command. The Mux is the same one that a program would pass to
// actors.New, so a handler works unchanged in mode thread and mode process, with the same Message,
// context and errors. The package has no third-party dependencies.
//
// # What a handler sees
//
// The Message has the same name, arguments, headers, attempt, deadline, id and queue as in thread
// mode. A body that is not JSON becomes a single base64 argument, which task.Func decodes into a
// []byte.
//
// The context ends at the deadline, or when the supervisor cancels the task; in that case
// context.Cause returns a *CancelError with the reason. The handler should then return the context's
// error. After a shutdown or a restart, the job runs again without using an attempt, even if the handler
// returns nil. docs/reference/workers.md has the outcome for each reason.
//
// nil means success, and task.Retry and task.Discard work as in thread mode. Any other error is a
// failed attempt, and so are runtime.Goexit and a panic, whose stack trace is sent to the supervisor.
//
// Progress, Bye and LogHandler find the current task through the context. Outside a worker process,
// Progress and Bye do nothing and LogHandler uses its fallback, so a handler can also use them in
// thread mode.
//
// # Guarantees
//
// Serve replies to each task exactly once, starts tasks in order of arrival, and runs at most
// Options.Concurrency of them concurrently, each in its own goroutine. A task's output goes to the
// log of magne-actors and cannot corrupt the protocol. Processes that a task starts do not inherit
// the protocol pipes.
//
// Serve blocks. It returns nil once it has been told to stop and its tasks have finished. That
// happens after a drain request, when the supervisor exits and the pipe closes, or when its context
// ends; in the last case it asks for a drain and waits up to five seconds for it. If the pipes break,
// Serve returns an error immediately and the program should exit. Serve leaves no goroutines behind,
// except, after such an error, handlers that ignore their context.
//
// SIGTERM ends a Go program immediately, but the supervisor sends it only after a grace period. A
// program that needs to clean up passes Serve a context from signal.NotifyContext.
package child
