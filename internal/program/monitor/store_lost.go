package monitor

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/database/dbfault"
	"github.com/magne-actors/magne-actors/internal/program/storage"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file warns if the default job store was deleted or replaced while no instance was running. The
// store's id is kept in a file beside the embedded broker's data, whose jobs depend on that store.

// isKnownStore reports whether the file has this id. If the file has none, it writes the id there.
func isKnownStore(file, id string) bool {
	known, _ := os.ReadFile(file)
	if len(known) == 0 {
		_ = os.WriteFile(file, []byte(id), 0o600) // a full disk must not prevent the start, and the next one tries again
		return true
	}
	return string(known) == id
}

// WarnIfStoreIsLost adds a service with a warning to o, unless the database is the one of the last run.
func WarnIfStoreIsLost(database string, o *actors.Options, log *slog.Logger) {
	id := o.Store.ID()
	file := filepath.Join(filepath.Dir(database), storage.StoreIDName)
	if id == "" || isKnownStore(file, id) {
		return
	}
	l := &lostStore{file: file, id: id, log: log, warning: supervisor.Warning{
		Kind: warning.StoreLost, Name: "store",
		Cause: fmt.Sprintf("The job store %s was deleted or replaced. Jobs that were suspended or waited for a limit in it will not continue, "+
			"its results are gone, and queued jobs run even if they were cancelled.", database),
		Remedy: fmt.Sprintf("Stop the instance. Put the old file back, or restore %s. To keep the new store instead, delete %s.", dbfault.Backup, file),
	}}
	o.Services = append(o.Services, actors.Service{ID: "control:store-id", Kind: treenode.Control, Run: l.run, Inspect: l.inspect})
}

// lostStore shows its warning until the user has deleted the file with the old id.
type lostStore struct {
	file, id string
	log      *slog.Logger
	warning  supervisor.Warning
	accepted atomic.Bool
}

func (l *lostStore) run(ctx context.Context) error {
	w := l.warning
	l.log.Warn("warning raised", "kind", w.Kind, "name", w.Name, "cause", w.Cause, "remedy", w.Remedy)
	for !isKnownStore(l.file, l.id) {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(time.Second):
		}
	}
	l.accepted.Store(true)
	l.log.Info("warning cleared", "kind", w.Kind, "name", w.Name)
	<-ctx.Done()
	return nil
}

func (l *lostStore) inspect(n *supervisor.Node) {
	if !l.accepted.Load() {
		n.Warnings = append(n.Warnings, l.warning)
	}
}
