// Package library gives a Go program the health check, the control API and the web UI that
// `magne-actors run` has. The public packages control and instance are built on it.
//
// Such a program has no magne.yaml, so this package generates one for the commands that connect to the
// broker themselves.
package library
