// Package runcmd has the commands that are an instance: run, and broker, which is the
// embedded broker alone.
//
// run makes an actors.System of a configuration ([NewRunCmd]) and puts around it what
// others see of it: the control API, metrics, probes and systemd's watchdog. With
// `processes` above 1 it starts copies of itself and shows them as one. It opens the
// embedded broker first and closes it last, when all is settled. A command blocks until a
// signal ends it, or its context, which is a warm stop.
package runcmd
