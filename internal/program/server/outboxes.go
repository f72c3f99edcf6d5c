package server

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/database/dburl"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/workdir"
	"github.com/magne-actors/magne-actors/supervisor"
)

// outboxes owns the databases of an instance's outboxes, and applies reloads to their relays.
type outboxes struct {
	system *actors.System // set before it runs
	log    *slog.Logger

	programs *programs
	file     *config.File // the configuration that the last reload has applied; only the reloader uses it

	mu        sync.Mutex // guards the maps, which `diff` reads during a reload
	running   map[string]config.Outbox
	databases map[string]*sql.DB
}

// openOutboxes puts the outboxes of f and its programs into o, without connecting to their databases.
func openOutboxes(f *config.File, p *programs, o *actors.Options, log *slog.Logger) (*outboxes, error) {
	all := &outboxes{log: log, programs: p, file: f, running: map[string]config.Outbox{}, databases: map[string]*sql.DB{}}
	f = p.withOutboxes(f)
	o.Outboxes = nil
	for _, name := range slices.Sorted(maps.Keys(f.Outboxes)) {
		db, err := openOutbox(f, name)
		if err != nil {
			all.close()
			return nil, exit.UsageError(err, "correct the outbox's url")
		}
		o.Outboxes = append(o.Outboxes, actors.Outbox{Name: name, DB: db, SendTo: f.Outboxes[name].SendTo})
		all.set(name, f.Outboxes[name], db)
	}
	return all, nil
}

func openOutbox(f *config.File, name string) (*sql.DB, error) {
	db, err := database.Open(f.Outboxes[name].URL.Reveal(), database.Options{Existing: true, CurrentURL: f.CurrentURL(config.OutboxPath(name) + ".url")})
	if err != nil {
		return nil, fmt.Errorf("outbox %s: %w", name, err)
	}
	return db, nil
}

// set records the outbox that now runs under a name, or none if db is nil. It closes the previous
// database.
func (b *outboxes) set(name string, o config.Outbox, db *sql.DB) {
	b.mu.Lock()
	old := b.databases[name]
	b.running[name] = o
	b.databases[name] = db
	if db == nil {
		delete(b.running, name)
		delete(b.databases, name)
	}
	b.mu.Unlock()
	if old != nil {
		_ = old.Close() // its relay has stopped, so nothing is left to write
	}
}

func (b *outboxes) current() map[string]config.Outbox {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.running)
}

// notIn returns the URLs of the running outboxes that f does not list, by name. They are valid in any directory.
func (b *outboxes) notIn(f *config.File) map[string]string {
	urls := map[string]string{}
	for name, o := range b.current() {
		if _, listed := f.Outboxes[name]; listed {
			continue
		}
		urls[name] = o.URL.Reveal()
		if u, _ := dburl.Parse(urls[name]); u.Path != "" {
			urls[name] = "sqlite:" + workdir.Resolve(u.Path)
		}
	}
	return urls
}

func (b *outboxes) close() {
	for name := range b.current() {
		b.set(name, config.Outbox{}, nil)
	}
}

// plan lists the changes that a reload would make, and the name of the outbox for each. b may be nil.
func (b *outboxes) plan(next *config.File) (changes []control.Change, names []string) {
	if b == nil {
		return nil, nil
	}
	return b.planFor(b.programs.withOutboxes(next))
}

// planFor is like plan, for a configuration that includes the outboxes of the programs.
func (b *outboxes) planFor(next *config.File) (changes []control.Change, names []string) {
	running := b.current()
	both := maps.Clone(running)
	maps.Copy(both, next.Outboxes)
	for _, name := range slices.Sorted(maps.Keys(both)) {
		if c, differs := config.DiffOutbox(name, running, next.Outboxes); differs {
			changes = append(changes, shownChange(c))
			names = append(names, name)
		}
	}
	return changes, names
}

// reload starts, replaces and stops relays so that they match next. b may be nil.
func (b *outboxes) reload(ctx context.Context, next *config.File) (done []control.Change, errs []error) {
	if b == nil {
		return nil, nil
	}
	b.file = next
	next = b.programs.withOutboxes(next)
	changes, names := b.planFor(next)
	for i, c := range changes {
		if err := b.replace(ctx, names[i], next); err != nil {
			errs = append(errs, err)
			continue
		}
		b.log.Info("reloaded", "action", c.Action, "change", c.Text)
		done = append(done, c)
	}
	return done, errs
}

// follow applies what the workers have last reported about their outboxes.
func (b *outboxes) follow(ctx context.Context) {
	reports := b.programs.reports.Load()
	defer b.programs.followed.Store(reports)
	if _, errs := b.reload(ctx, b.file); len(errs) > 0 && !b.system.ShuttingDown() {
		b.log.Error("cannot relay an outbox of a program", "err", joined(errs), "do", "name its database under outboxes in the configuration")
	}
}

// replace opens the new database first, so that a mistake in its URL leaves the old relay running.
func (b *outboxes) replace(ctx context.Context, name string, next *config.File) (err error) {
	var db *sql.DB
	o, wanted := next.Outboxes[name]
	if wanted {
		if db, err = openOutbox(next, name); err != nil {
			return err
		}
	}
	if err = b.system.RemoveOutbox(ctx, name); errors.Is(err, supervisor.ErrNotFound) {
		err = nil
	}
	if err == nil && wanted {
		err = b.system.AddOutbox(ctx, actors.Outbox{Name: name, DB: db, SendTo: o.SendTo})
	}
	b.set(name, o, db)
	if err != nil {
		b.set(name, o, nil) // so that the next reload tries again
	}
	return err
}
