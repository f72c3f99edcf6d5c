package osproc

import (
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
)

// CPUQuota returns the smallest quota, in CPUs, of this process's cgroup and its parents, or +Inf if there is none.
// root is the root directory. A container may see its own cgroup as the root, where the walk ends.
func CPUQuota(root fs.FS) float64 {
	cpus := math.Inf(1)
	read := func(name ...string) string {
		text, _ := fs.ReadFile(root, path.Join(name...)) // a missing file means no quota
		return string(text)
	}
	for line := range strings.Lines(read("proc/self/cgroup")) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 || fields[1] != "" && !slices.Contains(strings.Split(fields[1], ","), "cpu") {
			continue
		}
		for group, last := path.Join("/", fields[2]), ""; group != last; group, last = path.Dir(group), group {
			v2 := path.Join("sys/fs/cgroup", group)
			v1 := path.Join("sys/fs/cgroup/cpu", group)
			cpus = min(cpus, quotaCPUs(read(v2, "cpu.max")), quotaCPUs(read(v1, "cpu.cfs_quota_us")+" "+read(v1, "cpu.cfs_period_us")))
		}
	}
	return cpus
}

// quotaCPUs reads "QUOTA PERIOD". Without a limit the quota is "max" or -1.
func quotaCPUs(text string) float64 {
	fields := append(strings.Fields(text), "", "")
	quota, _ := strconv.ParseFloat(fields[0], 64)
	period, _ := strconv.ParseFloat(fields[1], 64)
	if quota <= 0 || period <= 0 {
		return math.Inf(1)
	}
	return quota / period
}
