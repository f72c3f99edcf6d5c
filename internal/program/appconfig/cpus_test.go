package appconfig

import (
	"testing"
	"testing/fstest"
)

func TestCPUQuota(t *testing.T) {
	for name, c := range map[string]struct {
		cgroups string
		files   map[string]string
		want    int
	}{
		"no cgroups":      {"", nil, 8},
		"v2, no limit":    {"0::/\n", map[string]string{"cpu.max": "max 100000\n"}, 8},
		"v2, half a CPU":  {"0::/\n", map[string]string{"cpu.max": "50000 100000\n"}, 1},
		"v2, more than 8": {"0::/\n", map[string]string{"cpu.max": "1600000 100000\n"}, 8},
		"v2, of a parent": {"0::/pod/app\n", map[string]string{"pod/cpu.max": "250000 100000\n", "pod/app/cpu.max": "max 100000\n"}, 3},
		"v1, no limit":    {"1:cpu:/\n", map[string]string{"cpu/cpu.cfs_quota_us": "-1\n", "cpu/cpu.cfs_period_us": "100000\n"}, 8},
		"v1, in Docker":   {"2:cpu,cpuacct:/docker/1f\n", map[string]string{"cpu/cpu.cfs_quota_us": "100000\n", "cpu/cpu.cfs_period_us": "100000\n"}, 1},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(c.cgroups)}}
		for file, text := range c.files {
			root["sys/fs/cgroup/"+file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := withinQuota(8, root); got != c.want {
			t.Errorf("%s: got %d CPUs, want %d", name, got, c.want)
		}
	}
}
