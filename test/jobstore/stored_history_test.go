package jobstore

import (
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// The tests in this file continue from what release 0.11.0 has left: a record with eleven failed attempts, an
// answered request, and a job that was cancelled after its replay. make.sh in their folder describes them.

func storedHistory(t *testing.T, name string) []byte {
	t.Helper()
	return must(os.ReadFile(testenv.File(t, "test/surface/stored/history/"+name)))(t)
}

func TestStoredHistoryInSQLite(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "jobs.db")
	writeFile(t, path, storedHistory(t, "sqlite.db"))
	testStoredHistory(t, "sqlite:"+path, "sqlite")
}

// testStoredHistoryInPostgres loads the dump into the schema public.
func testStoredHistoryInPostgres(t *testing.T, url string) {
	storetest.Exec(t, storetest.Open(t, url), string(storedHistory(t, "postgres.sql")))
	testStoredHistory(t, url, "postgres")
}

func testStoredHistory(t *testing.T, url, name string) {
	db := storetest.Open(t, url)
	passed := moveAndCompare(t, db, storedHistory(t, name+".jsonl"))
	storetest.Exec(t, db, fmt.Sprintf("UPDATE magne_key SET updated = updated + %d", passed.Milliseconds()))
	a := instance.Start(t, instance.Setup{
		Top:   fmt.Sprintf("store: {url: %q}", url),
		Pools: "work: {store: true, retry: {max_attempts: 1}, tasks: {invoice: {builtin: fail}, mail: {builtin: echo}, nap: {builtin: sleep}}}",
	})
	messages := func(kind string) string { return movedInText(passed, string(storedHistory(t, name+"-"+kind+".jsonl"))) }
	wantCancellationToOutlastReplay(t, a, messages("queue"))
	wantFirstFailureToStay(t, a, messages("dead"))
	wantAnsweredRequestToChangeNothing(t, a, db, messages("request"))
}

// movedInText adds d to every time in a text, also to those within a header.
func movedInText(d time.Duration, text string) string {
	return regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+Z`).ReplaceAllStringFunc(text, func(at string) string { return movedBy(d, at).(string) })
}

func importMessages(t *testing.T, a *instance.App, lines string) {
	t.Helper()
	instance.Command(t, strings.NewReader(lines), "dlq", "import", "-", "-c", a.Config).Want(t, 0)
}

// Where the store's clock was behind, only x-magne-replay-clock shows that the replay came first.
func wantCancellationToOutlastReplay(t *testing.T, a *instance.App, replayed string) {
	importMessages(t, a, replayed)
	a.Settled("work", 1)
	testenv.Eventually(t, "the replayed job is a dead letter", func() (bool, any) {
		shown := a.Look(0, "dlq", "show", "work")
		return strings.Contains(shown, "mail-1") && strings.Contains(shown, "cancelled"), shown
	})
}

func wantFirstFailureToStay(t *testing.T, a *instance.App, letter string) {
	importMessages(t, a, letter)
	a.Look(0, "dlq", "replay", "work", "--id", "invoice-1")
	awaitStatus(t, a, "invoice-1", func(r jobstore.Record) bool { return r.State == jobstore.Failed && r.Attempt == 1 })
	failures := must(jobsOf(a).Get(t.Context(), "invoice-1"))(t).Failures
	var attempts []int
	for _, f := range failures {
		attempts = append(attempts, f.Attempt)
	}
	if diff := cmp.Diff([]int{1, 4, 5, 6, 7, 8, 9, 10, 11, 12, 1}, attempts); diff != "" {
		t.Fatalf("the failed attempts (-want +got):\n%s", diff)
	}
	want(t, "the first failure", failures[0].Message, "no address for Müller 😀 in attempt 1")
}

// The request has cancelled an id that a new job now has.
func wantAnsweredRequestToChangeNothing(t *testing.T, a *instance.App, db *sql.DB, request string) {
	storetest.Exec(t, db, "DELETE FROM magne_job WHERE id = 'reused'") // frees the id, and leaves the answer
	a.Look(0, "publish", "--id", "reused", "nap", "600")
	awaitStatus(t, a, "reused", func(r jobstore.Record) bool { return r.State == jobstore.Running })
	lastAnswer := func() (at int64) {
		err := db.QueryRowContext(t.Context(), "SELECT MAX(updated) FROM magne_key WHERE key LIKE 'request:%'").Scan(&at)
		want(t, "the error of the query", err, nil)
		return at
	}
	before := lastAnswer()
	a.Look(0, "pause", jobstore.Queue)
	importMessages(t, a, request)
	testenv.Eventually(t, "the request has been delivered once", func() (bool, any) {
		shown := a.Look(0, "queue", "peek", jobstore.Queue, "-o", "json")
		return strings.Contains(shown, "request-1"), shown
	})
	a.Look(0, "resume", jobstore.Queue)
	testenv.Eventually(t, "the request is answered again", func() bool { return lastAnswer() != before })
	r := must(jobsOf(a).Get(t.Context(), "reused"))(t)
	if r.State != jobstore.Running || r.CancelRequested {
		t.Errorf("got %+v, want a running job that is not cancelled", r)
	}

	importMessages(t, a, strings.Replace(request, "request-1", "request-2", 1))
	awaitStatus(t, a, "reused", func(r jobstore.Record) bool { return r.State == jobstore.Cancelled })
}
