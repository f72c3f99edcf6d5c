// Package taskcontext has the keys and interfaces by which the functions of package task, such as Progress, Return
// and Step, reach whatever runs the task: the runtime, the Go SDK for worker processes, or magnetest. Each of those
// puts its implementations into the task's context. The package imports only the standard library.
package taskcontext
