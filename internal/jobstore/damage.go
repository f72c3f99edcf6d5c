package jobstore

import (
	"context"
	"time"

	"github.com/magne-actors/magne-actors/internal/database/dbfault"
)

// This file remembers that SQLite has reported damage. Statements that avoid the damaged pages still succeed, so an
// outage may end or never begin, although records and suspended jobs are lost.
//
// SQLite reports a failed read of an intact file in the same way, so the damage is forgotten if the file passes a check.

const (
	// The pause between two checks doubles from checkEvery up to longestCheckPause.
	longestCheckPause = 30 * time.Second
	// checkCost limits the checks of a large file to one part in this many of the time.
	checkCost = 10
)

// noteDamage returns err, and remembers it if it is the first that reports damage.
func (s *Store) noteDamage(err error) error {
	if err == nil || s.isPostgres() || !dbfault.IsDamaged(err) {
		return err
	}
	if s.damage.CompareAndSwap(nil, new(err)) {
		s.noteChange()
		select {
		case s.damaged <- struct{}{}:
		default:
		}
	}
	return err
}

// Damage returns the first error with which SQLite has reported damage since the file last passed a check, or nil. It does
// not block.
func (s *Store) Damage() error {
	if err := s.damage.Load(); err != nil {
		return *err
	}
	return nil
}

// keepCheckingDamage checks the whole file after each report of damage, until it passes or ctx ends.
func (s *Store) keepCheckingDamage(ctx context.Context) {
	for {
		select {
		case <-s.damaged:
		case <-ctx.Done():
			return
		}
		if s.awaitIntact(ctx) != nil {
			return
		}
		s.damage.Store(nil)
		s.options.Logger.Info("the job store has passed a check of the whole file, so the reported damage was probably a failed read", "store", s.options.Name)
		s.noteChange()
	}
}

func (s *Store) awaitIntact(ctx context.Context) error {
	var took time.Duration
	for wait := checkEvery; ; wait = min(2*wait, longestCheckPause) {
		if err := pause(ctx, max(wait, checkCost*took)); err != nil {
			return err
		}
		began := time.Now()
		var result string
		// quick_check would pass an index that lacks rows.
		if s.db.QueryRowContext(ctx, "PRAGMA integrity_check(1)").Scan(&result) == nil && result == "ok" {
			return nil
		}
		took = time.Since(began)
	}
}
