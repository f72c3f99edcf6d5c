package e2e_test

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/test/browser"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

// TestPageUndoesCancellations lets cancelled jobs run, both before and after they have become dead letters.
func TestPageUndoesCancellations(t *testing.T) {
	testenv.Slow(t)
	instance.OnBothIsolated(t, func(t *testing.T, r *instance.Queues) {
		a := instance.Start(t, instance.Setup{
			URL: r.URL, Top: fmt.Sprintf("store: {url: %q}", "sqlite:"+filepath.Join(t.TempDir(), "jobs.db")),
			Pools: "plain: {tasks: {nap: {builtin: sleep}}}\nshop: {store: true, tasks: {echo: {builtin: echo}}}", // the first pool cannot undo anything
		})
		v := visit{t: t, app: a, queues: r}
		echo := magne.Job[int]{Name: "echo", Queue: "shop", RecordQueued: true}
		m, err := magne.Start(t.Context(), magne.Options{URL: r.URL}, echo)
		if err != nil {
			t.Fatal(err)
		}
		defer m.Stop(t.Context())
		send := func(id string, arg int, options ...magne.Option) {
			if _, err := echo.Send(t.Context(), m, arg, append(options, magne.ID(id))...); err != nil {
				t.Fatal(err)
			}
			v.await(id, store.Waiting)
		}

		a.Look(0, "pause", "shop")
		send("dead", 1)
		send("reused", 1, magne.Replace())
		v.confirms("jobs", "jobs/cancel", "Cancelled 2 jobs.")
		a.Look(0, "resume", "shop")
		a.Settled("shop", 2)
		send("deleted", 1, magne.In(time.Hour))
		v.request(http.MethodPost, "job/cancel", "job=deleted", "The job is cancelled.")
		undo := browser.Form(t, v.request(http.MethodGet, "job?id=deleted", "", "Undo cancellation"), `id="restore"`)
		a.Look(0, "delayed", "cancel", "deleted")
		for _, id := range []string{"dead", "deleted"} {
			if page := v.request(http.MethodGet, "job?id="+id, "", "Cancelled."); strings.Contains(page, "Undo cancellation") {
				t.Errorf("%s: got the button, although the job's message is gone", id)
			}
		}
		v.request(http.MethodPost, "job/replay", undo, "Nothing was done")

		a.Look(0, "pause", "shop") // no job becomes a dead letter, however slow the test is
		due := time.Now().Add(4 * time.Second).Truncate(time.Second)
		send("later", 2, magne.At(due))
		send("reused", 2, magne.At(due), magne.Replace())
		send("single", 2, magne.At(due))
		withoutStore := instance.Setup{URL: r.URL, Pools: "shop: {tasks: {echo: {builtin: echo}}}"}.Write(t)
		instance.Command(t, nil, "publish", "-c", withoutStore.Config, "--id", "unrecorded", "--at", due.Format(time.RFC3339), "echo", "2").Want(t, 0)
		v.confirms("jobs?state=waiting", "jobs/cancel", "Cancelled 3 jobs.")
		v.request(http.MethodPost, "job/cancel", "job=unrecorded", "No known job was affected.")
		for _, id := range []string{"single", "unrecorded"} {
			v.confirms("job?id="+id, "job/replay", "The cancellation is undone.")
		}
		v.request(http.MethodGet, "jobs?state=cancelled", "", "Replay 4 cancelled jobs")
		outcome := v.confirms("jobs?state=cancelled", "jobs/replay", "Replayed 3 of 4 jobs.")
		instance.Contains(t, outcome, "2 jobs were not dead letters yet")
		r.Holds(instance.Dead("shop"), 1) // that of the first job with the id reused

		a.Look(0, "resume", "shop")
		for _, id := range []string{"later", "reused", "single", "unrecorded"} {
			v.await(id, store.Done)
			if got, err := magne.Status(t.Context(), m, id); err != nil || got.Started.Before(due) || got.Attempt != 1 || string(got.Result) == "1" {
				t.Errorf("%s: got %+v, %v, want one attempt with the argument 2 from %v on", id, got, err, due)
			}
		}
		v.await("dead", store.Done)
		a.Settled("shop", 2+5)
		r.Holds("shop", 0)
		r.Holds(instance.Dead("shop"), 1)
	})
}

// TestPageReplaysMoreJobsThanASearchHolds replays the first jobs while the search for the others goes on.
func TestPageReplaysMoreJobsThanASearchHolds(t *testing.T) {
	testenv.Slow(t)
	instance.OnBothIsolated(t, func(t *testing.T, r *instance.Queues) {
		const others = 1100
		a := instance.Start(t, instance.Setup{
			URL: r.URL, Top: fmt.Sprintf("store: {url: %q}", "sqlite:"+filepath.Join(t.TempDir(), "jobs.db")),
			Pools: "mail: {store: true, workers: 16, tasks: {fail: {builtin: fail}}}",
		})
		v := visit{t: t, app: a, queues: r}
		v.fails("wrong", 1, "corrected")
		v.fails("no", 2, "twice")
		a.Look(0, "publish", "-n", fmt.Sprint(others), "--queue", "mail", "fail", `"no"`, `"discard"`)
		r.Holds(instance.Dead("mail"), others+2)
		v.fails("no", others+4, "twice", "corrected")
		a.Look(0, "pause", "mail")
		v.eventuallyShows("jobs?state=failed", []string{"Replay 1,102 failed jobs"})

		v.confirms("jobs?state=failed&confirm=replay", "jobs/replay", "Replayed 1,102 jobs.")
		r.Holds("mail", others+2)
		r.Holds(instance.Dead("mail"), 2)
		instance.Contains(t, a.Look(0, "dlq", "show", "mail", "corrected"), "wrong")
	})
}
