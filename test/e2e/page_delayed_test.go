package e2e_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rabbitmq/amqp091-go"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/test/browser"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

// delayedForm waits until the Delayed view has the texts, and returns the form that contains all of them.
func (v visit) delayedForm(texts ...string) string {
	v.t.Helper()
	var page string
	testenv.Eventually(v.t, fmt.Sprint("the Delayed view has ", texts), func() (bool, any) {
		v.request(http.MethodPost, "delayed/read", "", "")
		page = v.request(http.MethodGet, "delayed", "", "")
		return strings.Contains(page, texts[len(texts)-1]), page
	})
	return browser.Form(v.t, page, texts...)
}

func TestTheDelayedViewReportsWhatHappensToItsJobs(t *testing.T) {
	testenv.Slow(t)
	instance.OnBothIsolated(t, func(t *testing.T, r *instance.Queues) {
		charges := filepath.Join(t.TempDir(), "charges")
		a := instance.Start(t, instance.Setup{
			URL: r.URL, Env: []string{"TZ=UTC", "MAGNE_STORE_URL=" + newSQLiteURL(t)}, Top: "throttles: {'task:hello': {rate: 1/h}}",
			Pools: "mail: {store: true, tasks: {hello: {builtin: echo}, echo: {builtin: echo}}}\n" +
				fmt.Sprintf("steps: {store: true, mode: process, workers: 1, process: {command: [%q, -B, %q], env: {CHARGES: %q, PYTHONPATH: %q}}}",
					testenv.Program(t, "python3"), testenv.File(t, "test/jobstore/testdata/ids.py"), charges, testenv.File(t, "sdk/python")),
		})
		v := visit{t: t, app: a, queues: r}

		echo := magne.Job[int]{Name: "echo", Queue: "mail"}
		m, err := magne.Start(t.Context(), magne.Options{URL: r.URL}, echo)
		if err != nil {
			t.Fatal(err)
		}
		defer m.Stop(t.Context())
		if _, err := echo.Send(t.Context(), m, 1, magne.ID("expiring"), magne.In(6*time.Minute), magne.Until(time.Now().Add(20*time.Minute))); err != nil {
			t.Fatal(err)
		}
		form := v.delayedForm(`id="time-`, "expiring")
		tooLate := "&at=" + time.Now().Add(time.Hour).UTC().Format("2006-01-02T15:04")
		instance.Contains(t, v.request(http.MethodPost, "delayed/reschedule", form+tooLate, "job expiring expires at "), "choose an earlier time")
		v.request(http.MethodPost, "delayed/reschedule", form+"&now=", "Started 1 job sent for later.")
		v.await("expiring", store.Done)

		for _, id := range []string{"first", "second", "third"} {
			v.sends(id, "hello", "")
		}
		form = v.delayedForm(`id="start-`, "Start 2 deferred jobs now?")
		v.request(http.MethodPost, "delayed/reschedule", form+"&now=", "Requeued 2 deferred jobs. 2 jobs wait for a limit")

		v.touch(charges + ".fail")
		for _, id := range []string{"listed", "opened"} {
			r.Publish("steps", amqp091.Publishing{MessageId: id, Body: []byte(`{"task":"persist","args":[5]}`)})
		}
		v.delayedForm(`id="start-`, "Start 2 retries now?")
		if err := os.Remove(charges + ".fail"); err != nil {
			t.Fatal(err)
		}
		v.confirms("job?id=opened", "job/start", "The job is in its queue")
		v.await("opened", store.Done)
		v.request(http.MethodPost, "delayed/reschedule", v.delayedForm(`id="start-`, "listed")+"&now=", "Started 1 retry.")
		v.await("listed", store.Done)
	})
}
