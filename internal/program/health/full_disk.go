package health

import (
	"strings"

	"github.com/magne-actors/magne-actors/actors"
)

// hasFullDisk reports whether the embedded broker has closed the connection because it has no room to declare a
// queue or an exchange. AMQP has no code for that alone.
func hasFullDisk(s *actors.PoolStats) bool {
	return strings.Contains(s.Liveness.Cause, "no space left on disk")
}
