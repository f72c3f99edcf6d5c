package embedded

import (
	"maps"
	"slices"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
	"github.com/magne-actors/magne-actors/internal/private"
)

// OpenSnapshot is for the command `magne-actors backup`. Other modules cannot call it.
func OpenSnapshot(_ private.Access, dir string) (snapshot, error) { //nolint:revive // the type is unexported on purpose
	s, err := store.OpenSnapshot(dir)
	return snapshot{s}, err
}

type snapshot struct{ *store.Snapshot }

// HasQueue reports whether a durable queue existed at the moment of the snapshot.
func (s snapshot) HasQueue(name string) (bool, error) {
	journal, err := s.Journal()
	names := slices.Collect(maps.Values(engine.QueueNames(journal)))
	return slices.Contains(names, name), err
}
