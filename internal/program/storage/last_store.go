package storage

import (
	"os"
	"path/filepath"

	"github.com/magne-actors/magne-actors/internal/program/control"
)

// This file remembers which job store a data directory was last used with. A stopped instance cannot be asked, and a
// jobs.db in its directory may be left from before a move to another database.

const lastStoreFile = "last-store"

// NoteStore is called by a process that has opened the embedded broker's directory and its job store.
func NoteStore(s control.Storage) {
	name := s.Store
	if s.Store == control.StoreSQLite {
		name = ShortName(s.BrokerDir, s.StoreFile)
	}
	if s.BrokerDir != "" && name != LastStore(s.BrokerDir) {
		_ = os.WriteFile(filepath.Join(s.BrokerDir, lastStoreFile), []byte(name), 0o600) // a full disk must not prevent the start
	}
}

// LastStore returns the ShortName or the kind of the job store of the last run, or "" if none was noted.
func LastStore(dir string) string {
	name, _ := os.ReadFile(filepath.Join(dir, lastStoreFile)) // a data directory may have no such file
	return string(name)
}

// ShortName leaves out the directory of the default job store, which may be moved together with the broker's files.
func ShortName(brokerDir, file string) string {
	if file == resolve(filepath.Join(brokerDir, StoreName)) {
		return StoreName
	}
	return file
}
