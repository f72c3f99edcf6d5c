//go:build !linux

package testenv

// memoryDir returns "", because this system has no standard directory in memory.
func memoryDir() string { return "" }
