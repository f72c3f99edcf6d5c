// Package restart gives the workers of a running instance new processes, and waits for the outcome. The commands
// restart and worker restart use it through the control API, and the web UI uses it directly.
//
// Blocking: the functions wait for as long as the workers' start_timeout allows, or until their context ends.
package restart
