// Package monitor checks the health of an actors.System, and connects the System to the control API, the
// metrics and the web UI. Both `magne-actors run` and the public package control use it, so it must not
// import database drivers or trace exporters.
//
// Call [New], then [Monitor.Attach], then [Monitor.Run], which blocks. These are separate steps because
// Run may be a service of the System that it checks.
package monitor
