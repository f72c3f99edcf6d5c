// Package sdnotify reports the state of a service with Type=notify or Type=notify-reload to systemd.
//
//	n := sdnotify.New(sdnotify.Options{Up: up, Alive: alive, Status: status, Logger: log})
//	if n.Enabled() {
//		services = append(services, actors.Service{ID: "notify", Kind: "control", Run: n.Run})
//	}
//	...
//	defer n.Reloading()()
//	n.Stopping()
//
// # What is sent
//
//   - READY=1 once Up returns true.
//   - STATUS= when its text changes; after READY=1, at most once a second.
//   - RELOADING=1 with MONOTONIC_USEC when a reload begins, and READY=1 when it ends.
//   - STOPPING=1, then EXTEND_TIMEOUT_USEC every second while Alive returns nil. So a shutdown that
//     makes progress may exceed TimeoutStopSec, but one that hangs may not.
//   - WATCHDOG=1 three times per WatchdogSec, if the unit sets that, and only after Alive has
//     returned nil. Alive should make the runtime handle a message, so that a hung runtime stops the
//     pings and systemd restarts it.
//
// # Guarantees
//
// Reloading and Stopping pass their message to Run and never block. Run sends datagrams, which blocks
// only if systemd itself hangs.
//
// Without NOTIFY_SOCKET in the environment, nothing is sent and Run only waits.
//
// To test code that uses this package, set Options.Send to a function that records the messages.
package sdnotify
