//go:build !unix

package crashlog

import "os"

// lock fails, which turns the crash log off on this system.
func lock(*os.File) bool { return false }

func lockShared(*os.File) bool { return false }
