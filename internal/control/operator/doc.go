// Package operator has the control API look into a System and change it.
//
//	source := operator.Source(system)
//
// Source reads atomics, and Do blocks until the System has done what it was told.
package operator
