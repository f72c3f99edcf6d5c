//go:build !unix

package config

// writable always returns true, because on these systems only an actual write would tell.
func writable(string) bool { return true }
