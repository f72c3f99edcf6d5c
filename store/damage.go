package store

import "github.com/magne-actors/magne-actors/internal/database/dbfault"

// This file remembers that SQLite has reported damage. Statements that avoid the damaged pages still succeed, so an
// outage may end or never begin, although records and suspended jobs are lost.

// noteDamage returns err, and remembers it if it is the first that reports damage.
func (s *Store) noteDamage(err error) error {
	if err == nil || s.isPostgres() || !dbfault.IsDamaged(err) {
		return err
	}
	if s.damage.CompareAndSwap(nil, new(err)) {
		s.noteChange()
	}
	return err
}

// Damage returns the first error with which SQLite has reported damage to this Store, or nil. It does not block.
func (s runtime) Damage() error {
	if err := s.damage.Load(); err != nil {
		return *err
	}
	return nil
}
