//go:build !linux || !(amd64 || arm64 || loong64 || ppc64le || riscv64)

package filesys

import "os"

func dropCache(*os.File, int64, int64) error { return nil }
