package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
)

// peakRSS returns the peak resident memory of this process, in bytes. It reads VmHWM instead of
// ru_maxrss, because Linux keeps ru_maxrss across exec, so a child could report its parent's peak.
func peakRSS() (int64, error) {
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return 0, fmt.Errorf("peak memory: %w", err)
	}
	return parseHWM(string(status))
}

func parseHWM(status string) (int64, error) {
	for line := range strings.Lines(status) {
		rest, ok := strings.CutPrefix(line, "VmHWM:")
		if !ok {
			continue
		}
		kib, err := strconv.ParseInt(strings.TrimSuffix(strings.TrimSpace(rest), " kB"), 10, 64)
		if err != nil {
			return 0, fmt.Errorf("peak memory: %w", err)
		}
		return kib << 10, nil
	}
	return 0, fmt.Errorf("peak memory: no VmHWM in /proc/self/status")
}
