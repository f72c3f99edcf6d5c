// Package operator connects the control API to an actors.System, so that the API can inspect and
// change it.
//
//	var source control.Source
//	operator.Connect(&source, system)
//
// The functions that Connect sets only read atomics. Do blocks until the System has finished the operation.
package operator
