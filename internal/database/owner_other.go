//go:build !linux && !darwin

package database

func diskSpace(string) (free, total int64) { return 0, 0 }

func deniedByOwner(string) (owner int, denied bool) { return 0, false }
