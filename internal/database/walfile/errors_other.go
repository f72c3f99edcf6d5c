//go:build !linux

package walfile

import "os"

const reportsToAllReaders = false

func writeError(*os.File) error { return nil }
