//go:build !linux && !darwin

package filesys

// Space implements FS.
func (OS) Space(string) (free, total int64) { return 0, 0 }
