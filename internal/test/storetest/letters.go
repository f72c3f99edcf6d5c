package storetest

import (
	"database/sql"
	"fmt"
	"testing"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/private"
	"github.com/magne-actors/magne-actors/store"
)

func testOwnLetters(t *testing.T, db *sql.DB) {
	s := Start(t, db, store.Options{})
	r := s.Runtime(private.Access{})
	now := Must(s.Now(t.Context()))(t).UnixMilli()
	letters := []jobrecord.Message{
		{ID: "corrected", Digest: 1},
		{ID: "corrected", Digest: 2},
		{ID: "replaced", Digest: 1, Origin: jobrecord.Origin{Revision: now - 1}},
		{ID: "replaced", Digest: 1, Origin: jobrecord.Origin{Revision: now}},
	}
	for i := range letters {
		letters[i].Queue = "work"
		letters[i].Task = "sync"
		Finish(s, Claim(t, s, r.JobOf(letters[i]), store.Run), store.Outcome{State: store.Failed})
	}
	Want(t, "own letters", fmt.Sprint(Must(r.OwnLetters(t.Context(), letters))(t)), "[false true false true]")
}
