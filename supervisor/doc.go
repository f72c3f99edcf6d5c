// Package supervisor runs a tree of actors and restarts those that fail, like the supervisors of
// Erlang/OTP. Children start in order and stop in reverse order. When a child fails, the supervisor's
// strategy determines which children are restarted. A supervisor that exceeds its restart limit gives
// up: it stops its children and fails, which its own supervisor then handles.
//
//	sys := supervisor.NewSystem(log)
//	defer sys.Close()
//	err := sys.Run(ctx, "root", supervisor.Spec{Strategy: supervisor.RestForOne},
//		supervisor.Child{ID: "db", Producer: newDB},
//		supervisor.Child{ID: "api", Producer: supervisor.Service(log, serve)},
//	)
//
// An incarnation is one run of a child, from its start to its exit. The incarnations of a child are
// numbered from 1, and that number is the generation.
//
// Guarantees:
//   - A child is started after the previous one is up. An actor is up when it has handled Started
//     without failing, a Starter when it has called Ready, and a supervisor when all its children are
//     up. A Dynamic supervisor starts its children concurrently and does not wait for them.
//   - A child is stopped after the next one has stopped, and gets its Shutdown time to do so. A
//     goroutine cannot be killed, so after that time the child is abandoned: its Exit says so, its
//     Node counts it, and the tree continues without it. Its replacement is a new actor with a
//     different name.
//   - A child never has two incarnations at the same time, except for abandoned ones. Messages about
//     an older incarnation are ignored.
//   - The supervisor learns of every exit, whether by a panic in Receive, runtime.Goexit, Quit or
//     protoactor's Stop. The actor always handles Stopping and Stopped. Messages that are still in
//     its mailbox are dropped. After a panic, the Exit contains the message that was being handled.
//   - Snapshot and Inspect work even if every actor is blocked.
//   - There are never more than Intensity restarts in any Period. Add, Remove, Terminate, Restart and
//     Scale do not count as restarts.
//   - Only Run, Ping and those five calls block, until they are done or their context ends. A
//     supervisor never blocks in Receive. The callbacks in a Child are called one at a time on its
//     supervisor's goroutine, except for Inspect, which is called on the goroutine that takes the
//     snapshot.
//
// After Run has returned, call Close to end the system's idle goroutines. Code that uses this package
// can be tested with testing/synctest.
//
// README.md compares the behaviour with OTP's documentation and tests.
package supervisor
