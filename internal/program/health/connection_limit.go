package health

import (
	"slices"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
)

// notAllowed is the reply code for a limit on connections, and for a missing virtual host.
const notAllowed = 530

// atConnectionLimit reports whether the broker's limit on connections keeps a pool from connecting.
func atConnectionLimit(s *actors.PoolStats) bool {
	return s.Liveness.Code == notAllowed && s.Liveness.Fault == string(broker.FaultLost)
}

// AtConnectionLimit reports whether the broker's limit on connections keeps any of the pools from connecting.
func AtConnectionLimit(pools []actors.PoolStats) bool {
	return slices.ContainsFunc(pools, func(s actors.PoolStats) bool { return atConnectionLimit(&s) })
}
