package backup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/magne-actors/magne-actors/internal/program/admin/localdata"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/program/storage"
	"github.com/magne-actors/magne-actors/internal/workdir"
)

// The advice for data that a backup cannot find by itself, or cannot copy.
const (
	// AdviceNameFiles is for a process that does not say where its jobs are.
	AdviceNameFiles = "name the embedded broker's directory and the SQLite job store, as in --dir magne-data --store magne-data/jobs.db"

	adviceServers   = "stop all instances, and then back up the broker and the database, each with its own tools"
	adviceNameStore = "name the SQLite file in use with --dir and --store, or pass --store none if no instance has a job store;\n  with PostgreSQL, " + adviceServers
)

// Source names the files that a backup copies.
type Source struct {
	Broker string // the embedded broker's directory
	Store  string // the SQLite file; if it is empty and not certain, the one in Broker
	Spool  string // must be empty at the moment of the backup; optional

	// IsCertain means that the instance or the user has named the job store, or the user has said that there is none.
	IsCertain bool
}

// SourceOf returns the files of a storage, or an error if some of its jobs are elsewhere.
func SourceOf(s control.Storage) (Source, error) {
	switch {
	case s.BrokerDir == "":
		return Source{}, exit.UsageError(errors.New("no backup was made, because the instance's queues are not in a data directory of its own"),
			"with RabbitMQ or PostgreSQL, %s;\n  with a separate `magne-actors broker`, %s", adviceServers, AdviceNameFiles)
	case s.Store == control.StorePostgres:
		return Source{}, exit.UsageError(errors.New("no backup was made, because the job store is in PostgreSQL, and a copy of the broker's data alone would lack jobs"),
			"stop the instance, copy %s, and run pg_dump before you start it again", s.BrokerDir)
	}
	// If the instance has no job store, another one that uses its broker may have.
	return Source{Broker: s.BrokerDir, Store: s.StoreFile, Spool: s.SpoolDir, IsCertain: s.Store == control.StoreSQLite}, nil
}

// locate checks that the files exist, and finds a job store that was not named.
func (s Source) locate() (Source, error) {
	s.Broker = workdir.Resolve(s.Broker)
	if _, err := os.ReadDir(s.Broker); errors.Is(err, os.ErrPermission) {
		return s, exit.Failed(exit.CodeError, err, "run the command as the instance's user, or with sudo")
	}
	found := localdata.In(s.Broker)
	if found.Broker == "" {
		return s, exit.UsageError(fmt.Errorf("%s is not a data directory", s.Broker),
			"run the command with the instance's working directory and variables; or name a running instance with --socket,\n"+
				"  or the embedded broker's directory with --dir")
	}
	isDefault := workdir.Resolve(s.Store) == filepath.Join(s.Broker, localdata.StoreName)
	if !s.IsCertain && (s.Store == "" || isDefault) {
		s.Store = found.Store
	}
	if s.Store == "" {
		return s, nil
	}
	s.Store = workdir.Resolve(s.Store)
	if _, err := os.Stat(s.Store); err != nil {
		return s, exit.Failed(exit.CodeError, fmt.Errorf("read the job store: %w", err), "check store.url or --store")
	}
	return s, nil
}

// checkIsComplete returns an error if the broker's jobs may depend on another job store than the one in s. usesStore
// means that an instance with a job store has used the broker. last is the result of storage.LastStore.
func (s Source) checkIsComplete(usesStore, isRunning bool, last string) error {
	switch {
	case !usesStore, s.IsCertain:
		return nil
	case s.Store == "":
		return exit.UsageError(fmt.Errorf("no backup was made, because the jobs in %s depend on a job store that is not in that directory", s.Broker),
			adviceNameStore)
	case isRunning:
		return exit.UsageError(fmt.Errorf("no backup was made, because it is not known whether the instances that use %s have the job store %s", s.Broker, s.Store),
			adviceNameStore)
	case last != "" && last != storage.ShortName(s.Broker, strings.TrimSuffix(s.Store, ".saved")):
		return exit.UsageError(fmt.Errorf("no backup was made, because %s may not be the job store of the last run, which was: %s", s.Store, last), adviceNameStore)
	}
	return nil
}
