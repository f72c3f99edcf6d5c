// Package control is the control API of a running magne-actors process: an HTTP server on a unix
// socket, and its client.
//
//	err := control.Serve(ctx, socket, control.Source{Version: v, Tree: system.Tree}, log)
//
//	node, err := control.Client{Socket: socket}.Tree(ctx)
//	if errors.Is(err, control.ErrUnreachable) { ... }
//
// # Guarantees
//
// Access: the socket has mode 0600 (on Linux from the moment it exists, whatever the umask), and is
// in a directory where other users cannot replace it. Anyone who can open the socket can read
// everything, including profiles, and change the instance. ServeTCP gives the same access to clients
// with a token, and does not start without one.
//
// Blocking: a read request never waits for an actor. Source.Tree runs on its own goroutine. It
// reads atomics, and waits briefly for the lengths of the queues.
// If it hangs anyway, the request gets 503 after two seconds, and no second goroutine
// is started. A request that changes something returns when the change is done, or after a minute. A
// long poll for events or logs returns when there is an entry, when its time is up, or when the
// server stops. At most 64 long polls wait at a time.
//
// Adding to Logs or Events costs about a microsecond. It waits for a reader only as long as the
// reader needs to copy the ring buffer.
//
// Ownership of the path: a stale socket left by a dead process is removed. A socket on which another
// process listens is never touched; Serve then returns an error that wraps ErrInUse. On exit Serve
// removes the socket, unless another process has replaced it.
//
// # Testing
//
// Everything works in a temporary directory without privileges; see example_test.go. The HTTP
// interface is described in docs/reference/control-api.md.
package control
