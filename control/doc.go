// Package control lets the magne-actors commands inspect and control a Go program that embeds the
// runtime: tree, why, top, ps, status, tasks, events, pause, scale, restart, cancel.
//
//	go control.Serve(ctx, "/run/shop/control.sock", m.System(), control.Options{Broker: m.Broker()})
//
//	$ magne-actors why --socket /run/shop/control.sock
//
// With an embedded broker, the commands queue, dlq and delayed work through the same socket.
//
// Anyone who can open the socket can read and change everything. It has mode 0600.
package control
