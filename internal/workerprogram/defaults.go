package workerprogram

// The settings of a program's pool that differ from the usual defaults, as magne.yaml would have them.
const (
	Mode            = "process"
	Store           = true
	EnvInherit      = "*"
	StartTimeout    = "2m"
	UnknownTaskWait = "1h"

	// The retries take about a day. Such waits do not fit in memory.
	MaxAttempts = 20
	RetryMax    = "4h"
	RetryDelay  = "durable"
)
