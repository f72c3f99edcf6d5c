package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/spool"
)

// This file finds one moment for all stores. It notes the length of the broker's log, and checks that nothing else has
// changed from just before until just after that. An attempt takes a fraction of a millisecond.

// momentTimeout limits the attempts. A busy instance needs only a few.
const momentTimeout = 30 * time.Second

// errChanged means that an attempt has to be repeated.
var errChanged = errors.New("the data has changed")

func hasChanged(err error) bool {
	_, inBroker := errors.AsType[interface {
		error
		FilesChanged()
	}](err)
	return inBroker || errors.Is(err, errChanged)
}

// brokerSnapshot is the result of embedded.OpenSnapshot.
type brokerSnapshot interface {
	Note() error
	Confirm() error
	Bytes() int64
	HasQueue(name string) (bool, error)
	CopyTo(dir string, write func(to *os.File, from io.Reader) error) error
	Close()
}

// moment is the state of all stores at one time.
type moment struct {
	time   time.Time
	broker brokerSnapshot
	store  *database.Snapshot // nil without a job store
}

func findMoment(ctx context.Context, s Source) (m *moment, err error) {
	m = &moment{}
	if s.Store != "" {
		if m.store, err = database.OpenSnapshot(ctx, s.Store); err != nil {
			return nil, fmt.Errorf("read %s: %w", s.Store, err)
		}
	}
	deadline := time.Now().Add(momentTimeout)
	err = m.attempt(ctx, s)
	for hasChanged(err) && ctx.Err() == nil && time.Now().Before(deadline) {
		err = m.attempt(ctx, s)
	}
	if err != nil {
		m.close()
		return nil, err
	}
	return m, nil
}

func (m *moment) attempt(ctx context.Context, s Source) error {
	spoolBefore, err := emptySpool(s.Spool)
	if err != nil {
		return err
	}
	files, err := embedded.OpenSnapshot(s.Broker)
	if err != nil {
		return err
	}
	if m.broker != nil {
		m.broker.Close()
	}
	m.broker = files
	if err := m.note(ctx); err != nil {
		return err
	}
	m.time = time.Now()
	if err := files.Confirm(); err != nil {
		return err
	}
	spoolAfter, err := emptySpool(s.Spool)
	if err == nil && spoolAfter != spoolBefore {
		return errChanged
	}
	return err
}

func (m *moment) note(ctx context.Context) error {
	if m.store == nil {
		return m.broker.Note()
	}
	unchanged, err := m.store.Begin(ctx, m.broker.Note)
	if err == nil && !unchanged {
		return errChanged
	}
	return err
}

// spoolState changes when a message passes through a spool.
type spoolState struct{ modified, bytes int64 }

// emptySpool returns an error if the spool has messages, which a data directory has no place for.
func emptySpool(dir string) (state spoolState, err error) {
	if dir == "" {
		return state, nil
	}
	sum, err := spool.Look(dir)
	if err != nil {
		return state, err
	}
	if sum.Messages > 0 {
		return state, exit.Failed(exit.CodeTemporary, fmt.Errorf("no backup was made, because it would lack the %s in the spool %s", display.Count(sum.Messages, "message"), dir),
			"try again when the instance has published them; `magne-actors spool status` shows them, and `magne-actors status` why they wait")
	}
	if info, err := os.Stat(dir); err == nil {
		state.modified = info.ModTime().UnixNano()
	}
	state.bytes = sum.Bytes
	return state, nil
}

func (m *moment) bytes() int64 {
	if m.store == nil {
		return m.broker.Bytes()
	}
	return m.broker.Bytes() + m.store.Pages*m.store.PageSize
}

func (m *moment) close() {
	if m.broker != nil {
		m.broker.Close()
	}
	if m.store != nil {
		m.store.Close()
	}
}
