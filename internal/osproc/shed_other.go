//go:build !linux

package osproc

// Shed does nothing here.
func Shed() {}
