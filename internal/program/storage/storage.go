package storage

import (
	"context"
	"fmt"

	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/database/dbfault"
	"github.com/magne-actors/magne-actors/internal/database/dburl"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/workdir"
)

// The names of the default job store in a data directory, and of the file beside it that has the store's id.
const (
	StoreName   = "jobs.db"
	StoreIDName = "store-id"
)

// New describes the storage of an instance. Each argument may be empty. It resolves the paths, because a
// link in them may later point elsewhere.
func New(brokerDir, storeURL, spoolDir string) control.Storage {
	s := control.Storage{BrokerDir: resolve(brokerDir), Store: control.StoreNone, SpoolDir: resolve(spoolDir)}
	if storeURL == "" {
		return s
	}
	switch u, err := dburl.Parse(storeURL); {
	case err != nil:
		s.Store = control.StoreUnknown
	case u.Path == "":
		s.Store = control.StorePostgres
	default:
		s.Store = control.StoreSQLite
		s.StoreFile = resolve(u.Path)
	}
	return s
}

func resolve(path string) string {
	if path == "" {
		return ""
	}
	return workdir.Resolve(path)
}

// Of returns the storage of an instance with this configuration.
func Of(f *config.File) control.Storage {
	var brokerDir string
	if f.Broker.IsEmbedded() {
		brokerDir = f.Broker.Embedded.Dir
	}
	return New(brokerDir, f.StoreURL().Reveal(), f.Broker.Spool.Dir)
}

// Describe returns the value for control.Source.Storage. records may be nil.
func Describe(s control.Storage, records *jobstore.Store) func(context.Context) (control.Storage, error) {
	return func(ctx context.Context) (control.Storage, error) {
		if records == nil {
			return s, nil
		}
		if err := records.CheckFile(ctx); err != nil {
			return s, fmt.Errorf("the job store cannot be used: %w. %s", err, dbfault.StoreRemedy(err))
		}
		return s, nil
	}
}
