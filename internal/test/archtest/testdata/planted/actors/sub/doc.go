// Package sub is below a directory without locks. Its core has one of its two files:
//
//	pump.go  starts a goroutine
package sub

import "sync"

var mu sync.RWMutex
