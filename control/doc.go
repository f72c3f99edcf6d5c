// Package control gives a Go program that embeds the runtime the health check, the commands and the web
// UI of `magne-actors run`. Package instance includes it.
//
//	go control.Serve(ctx, "", m.System(), control.Options{Broker: m.Broker()})
//
//	$ magne-actors status
//	$ magne-actors ui
//
// [Server.UI] mounts the web UI in the program's own HTTP server.
//
// Anyone who can open the socket can read and change everything, and gets the broker's credentials. It
// has mode 0600.
package control
