//go:build !linux && !darwin

package database

func diskSpace(string) (free, total int64) { return 0, 0 }
