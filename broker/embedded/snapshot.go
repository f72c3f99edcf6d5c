package embedded

import (
	"maps"
	"slices"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
)

// OpenSnapshot opens the files of a data directory as they are at one moment, for `magne-actors backup`.
//
// It is for internal use, and may change in any release.
func OpenSnapshot(dir string) (snapshot, error) { //nolint:revive // the type is unexported on purpose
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
