package storetest

import (
	"database/sql"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobstore"
)

func testListAndSweep(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{Keep: time.Hour, KeepFailed: 3 * time.Hour})
	ctx := t.Context()
	for i, state := range []jobstore.State{jobstore.Done, jobstore.Failed, jobstore.Done, jobstore.Waiting, jobstore.Done} {
		j := jobstore.Job{ID: fmt.Sprint("j", i), Task: fmt.Sprint("t", i%2), Queue: "q", Key: fmt.Sprint(i), Args: fmt.Sprint("Tax ", i, "%")}
		Finish(s, Claim(t, s, j, jobstore.Run), jobstore.Outcome{State: state, After: 5 * time.Hour})
	}
	Exec(t, db, "UPDATE magne_job SET updated = (SELECT MAX(updated) FROM magne_job)") // the pages must cope with ties
	Exec(t, db, `UPDATE magne_job SET result = CASE id WHEN 'j0' THEN '"M\u00fcller & \"Co\" \ud83d\ude00"' WHEN 'j2' THEN '"Müller \u0026 Co"' END`)
	list := func(f jobstore.Filter) (ids string) {
		for f.Limit = 2; ; {
			page := Must(s.List(ctx, f))(t)
			for _, r := range page.Jobs {
				ids += r.ID
			}
			if f.After = page.Next; f.After == "" {
				return ids
			}
		}
	}
	for f, ids := range map[jobstore.Filter]string{
		{}: "j4j3j2j1j0", {State: jobstore.Done}: "j4j2j0", {Task: "t1", Queue: "q"}: "j3j1", {IDPrefix: "j"}: "j0j1j2j3j4", {IDPrefix: "j1"}: "j1",
		{Queue: "q", State: jobstore.Failed}: "j1", {Task: "t1", State: jobstore.Done}: "", {Task: "t0", Queue: "r"}: "", {IDPrefix: "j", Task: "t1", State: jobstore.Waiting}: "j3",
		{Grep: "müller &"}: "j2j0", {Grep: `"Co" 😀`}: "j0", {Grep: "müller &", State: jobstore.Failed}: "",
		{Grep: "tAX 2%"}: "j2", {Grep: "T_x"}: "", {Since: time.Now().Add(time.Hour)}: "", {Queue: "' OR true --"}: "",
	} {
		Want(t, fmt.Sprintf("%+v", f), list(f), ids)
		counts := Must(s.Count(ctx, f))(t)
		counted := 0
		for state, n := range counts {
			if f.State == "" || f.State == state {
				counted += n
			}
		}
		Want(t, fmt.Sprintf("the count of %+v", f), counted, len(ids)/2)
	}
	for _, f := range []jobstore.Filter{{State: "gone"}, {Limit: -1}, {Task: "\x00"}, {After: "x"}} {
		if _, err := s.List(ctx, f); !errors.Is(err, jobstore.ErrInvalid) {
			t.Errorf("%+v: got %v, want ErrInvalid", f, err)
		}
	}
	for _, left := range []string{"j3j1", "j3"} {
		Exec(t, db, "UPDATE magne_job SET updated = updated - 7200000")
		Exec(t, db, "UPDATE magne_key SET updated = updated - 7200000")
		Must(s.Sweep(ctx))(t)
		Want(t, "records after two more hours", list(jobstore.Filter{}), left)
	}
	var keys int
	if err := db.QueryRowContext(ctx, "SELECT COUNT(*) FROM magne_key").Scan(&keys); err != nil || keys != 0 {
		t.Errorf("got %d unique keys, %v, want none", keys, err)
	}
}
