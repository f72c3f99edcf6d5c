//go:build !linux && !darwin

package database

func deniedByOwner(string) (owner int, denied bool) { return 0, false }
