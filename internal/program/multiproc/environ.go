package multiproc

import (
	"os"
	"strconv"
	"strings"
)

// Variable is the environment variable that holds a replica's number.
const Variable = "MAGNE_COPY"

// Number returns this process's replica number, or 0 if it is not a replica.
func Number() int {
	n, err := strconv.Atoi(os.Getenv(Variable))
	if err != nil || n < 1 {
		return 0
	}
	return n
}

// Environ returns the environment for a replica. It adds the replica's number and control socket to
// base, and removes systemd's notification variables, because only the parent process talks to
// systemd.
func Environ(base []string, number int, socket string) []string {
	own := []string{Variable + "=" + strconv.Itoa(number), "MAGNE_CONTROL_SOCKET=" + socket, "MAGNE_PROCESSES=1"}
	drop := []string{"NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"}
	for _, kv := range own {
		name, _, _ := strings.Cut(kv, "=")
		drop = append(drop, name)
	}
	var env []string
	for _, kv := range base {
		keep := true
		for _, name := range drop {
			keep = keep && !strings.HasPrefix(kv, name+"=")
		}
		if keep {
			env = append(env, kv)
		}
	}
	return append(env, own...)
}
