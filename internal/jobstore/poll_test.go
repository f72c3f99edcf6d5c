package jobstore

import (
	"database/sql"
	"testing"
	"testing/synctest"
	"time"
)

func TestInstancesPollPostgreSQLAtDifferentTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		distinctTimes := func(d *dialect) int {
			times := map[time.Duration]bool{}
			for range 20 {
				s, err := New(new(sql.DB), Options{})
				if err != nil {
					t.Fatal(err)
				}
				s.dialect.Store(d)
				times[s.UntilPoll(time.Second)] = true
			}
			return len(times)
		}
		if n := distinctTimes(postgres()); n < 15 {
			t.Errorf("20 instances poll PostgreSQL at only %d different times", n)
		}
		if n := distinctTimes(sqlite("json_each", "length")); n != 1 {
			t.Errorf("SQLite is polled at %d different times, and not with the other periodic work", n)
		}
	})
}
