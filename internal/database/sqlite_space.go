package database

import (
	"context"
	"database/sql"
	"fmt"
	"os"

	"github.com/magne-actors/magne-actors/internal/filesys"
)

// If SQLite fills the disk, it cannot copy its write-ahead log into the database. Every write then fails, even
// one that deletes records. This file stops the database's growth a little earlier.

const (
	// spareBytes is left for the write-ahead log and the embedded broker's acks.
	spareBytes = 6 << 20
	// brokerSpace is enough free space for the embedded broker to accept messages again.
	brokerSpace = 24 << 20
	// lowSpace is the free space below which the database's size is limited. No single write needs as much.
	lowSpace = 64 << 20
)

// LimitGrowth is called before each write on conn. If the disk is nearly full, a write that needs more
// pages then fails with SQLITE_FULL. conn keeps that limit, so the caller discards it later if limited is true.
func (d ownFileDriver) LimitGrowth(ctx context.Context, conn *sql.Conn) (limited bool, err error) {
	free, total := filesys.OS{}.Space(d.file.path)
	if total == 0 || free >= lowSpace {
		return false, nil
	}
	return true, d.file.limit(ctx, conn, free, free-min(spareBytes, total/8))
}

// limit lets the file grow by room bytes, which may be negative.
func (f *ownFile) limit(ctx context.Context, conn *sql.Conn, free, room int64) error {
	var pageSize, pages, unused int64
	err := conn.QueryRowContext(ctx, "SELECT * FROM pragma_page_size, pragma_page_count, pragma_freelist_count").Scan(&pageSize, &pages, &unused)
	if err != nil {
		return err
	}
	// If these statements fail, the write may still succeed, and otherwise reports the error.
	if shouldShrink(free, (pages-unused)*pageSize, unused*pageSize) {
		_, _ = conn.ExecContext(ctx, "VACUUM; PRAGMA wal_checkpoint")
	} else if room < 0 {
		_, _ = conn.ExecContext(ctx, "PRAGMA wal_checkpoint") // lets the log reuse its space
	}
	info, err := os.Stat(f.path)
	if err != nil {
		return err
	}
	_, err = conn.ExecContext(ctx, fmt.Sprint("PRAGMA max_page_count = ", max((info.Size()+room)/pageSize, 1)))
	return err
}

// shouldShrink reports whether the database should return its unused bytes to the file system. That needs room
// for two copies of the used bytes.
func shouldShrink(free, used, unused int64) bool {
	return free < brokerSpace && unused > spareBytes && 2*used < free
}
