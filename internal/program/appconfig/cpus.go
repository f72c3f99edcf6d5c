package appconfig

import (
	"io/fs"
	"math"
	"os"
	"runtime"

	"github.com/magne-actors/magne-actors/internal/osproc"
)

// usableCPUs is the number of CPUs, or the container's CPU quota if that is lower. GOMAXPROCS
// would not do: it is never below 2, and people set it for other reasons.
func usableCPUs() int { return withinQuota(runtime.NumCPU(), os.DirFS("/")) }

// withinQuota lowers cpus to the quota, rounded up.
func withinQuota(cpus int, root fs.FS) int {
	return int(min(float64(cpus), math.Ceil(osproc.CPUQuota(root))))
}
