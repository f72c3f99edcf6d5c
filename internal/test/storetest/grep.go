package storetest

import (
	"database/sql"
	"testing"

	"github.com/magne-actors/magne-actors/internal/jobstore"
)

func testGrepFindsDisplayedText(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{})
	for id, args := range map[string]string{
		"a": `{"args":["x, y=1",7],"kwargs":{"to":"Müller \u003cm\u003e","n":2}}`,
		"b": `{"args":["x, y=1", 7],"kwargs":{"to": "M\u00fcller <m>", "n": 2}}`,
	} {
		failure := &jobstore.Failure{Kind: "KeyError", Message: "'vat_id': \"" + id + "\"\nis missing"}
		Finish(s, Claim(t, s, jobstore.Job{ID: id, Args: args}, jobstore.Run), jobstore.Outcome{State: jobstore.Failed, Error: failure})
	}
	for text, n := range map[string]int{
		`KeyError: 'vat_id'`: 2, `KeyError: 'vat_id': "a" is mis…`: 1, "\"a\"\nis": 1, `ValueError: 'vat_id'`: 0,
		`to="Mül`: 2, `to="Müller <m>", n=2`: 2, `"x, y=1", 7, to="Müller <m>", n=2`: 2, `y=1`: 2, `n=7`: 0, `cc="Mül`: 0, `…`: 0,
	} {
		Want(t, text, len(Must(s.List(t.Context(), jobstore.Filter{Grep: text}))(t).Jobs), n)
	}
}
