package storetest

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"sync"
	"testing"

	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// testLargeBatch finishes the jobs while the writer reports another outcome, so that they form one batch.
func testLargeBatch(t *testing.T, db *sql.DB) {
	s := Start(t, db, jobstore.Options{})
	var texts, reported []string
	var claims []*jobstore.Claim
	for _, suffix := range []string{"", "1", "2"} {
		for _, text := range []string{"null", "NULL", `"`, `\`, `\"`, "{a,b}", "}", ",", " a ", "'", "a\n\t\x01", "Müller 😀", `\u0041`} {
			texts = append(texts, text+suffix)
			claims = append(claims, Claim(t, s, jobstore.Job{ID: text + suffix, Task: text + suffix, Args: text + suffix}, jobstore.Run))
		}
	}
	result := func(text string) string { return string(Must(json.Marshal(text))(t)) }
	var outcomes sync.WaitGroup
	outcomes.Add(len(claims))
	s.Finish(Claim(t, s, jobstore.Job{ID: "first"}, jobstore.Run), jobstore.Outcome{State: jobstore.Done}, func(bool) {
		for i, c := range claims {
			s.Finish(c, jobstore.Outcome{State: jobstore.Done, Result: []byte(result(texts[i]))}, func(bool) {
				reported = append(reported, texts[i])
				outcomes.Done()
			})
		}
	})
	outcomes.Wait()
	Want(t, "the order of the reports", fmt.Sprintf("%q", reported), fmt.Sprintf("%q", texts))
	for _, text := range texts {
		r := Must(s.Get(t.Context(), text))(t)
		Want(t, "record", [4]string{string(r.State), r.Task, r.Args, string(r.Result)}, [4]string{"done", text, text, result(text)})
	}
}
