package e2e_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/test/browser"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

const reportPool = "work: {store: true, tasks: {report: {builtin: echo}}}"

var yearlyInTokyo = magne.Schedule{Name: "acme/report", Cron: "0 6 1 1 *", Timezone: "Asia/Tokyo"}

func guestURL(a *instance.App) string { return "amqp://guest:guest@" + a.Listen + "/" }

func trySchedule(t *testing.T, url, queue string, s magne.Schedule) error {
	t.Helper()
	p, err := publisher.New(publisher.Options{Dialer: amqp.Dialer{URL: url}})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close(t.Context())
	_, err = magne.Job[string]{Name: "report", Queue: queue}.SetSchedule(t.Context(), p, s, "acme")
	return err
}

func storeSchedule(t *testing.T, url, queue string, s magne.Schedule) {
	t.Helper()
	if err := trySchedule(t, url, queue, s); err != nil {
		t.Fatal(err)
	}
}

// saysSoon repeats a command until its output has a text.
func saysSoon(a *instance.App, command, want string) {
	a.T.Helper()
	testenv.Eventually(a.T, command+" says "+want, func() (bool, any) {
		r := withConfig(a, command)
		return strings.Contains(r.Stdout+r.Stderr, want), r.Stdout + r.Stderr
	})
}

func TestCommandsReachStoredSchedules(t *testing.T) {
	t.Parallel()
	a := instance.Start(t, instance.Setup{Pools: reportPool, Top: "schedules: {report: {every: 8760h}}"})
	storeSchedule(t, guestURL(a), "work", yearlyInTokyo)
	storeSchedule(t, guestURL(a), "work", magne.Schedule{Name: "report", Cron: "@yearly"})
	saysSoon(a, "schedule list", "every 8760h")

	said(a, 0, "schedule list acme/", "acme/report", "06:00:00 JST", "STORED")
	said(a, 0, "schedule preview acme/report --from 2030-01-01 -n 1", "acme/report/2030-12-31T21:00:00Z")
	said(a, 0, "schedule pause acme/report --reason unpaid", "is paused by", "unpaid")
	instance.Contains(t, a.Look(0, "why", "schedules"), "acme/report is paused", "report fires first")
	id := strings.TrimSpace(withConfig(a, "schedule trigger acme/report").Want(t, 0).Stdout)
	said(a, 0, "job wait "+id, "acme")
	said(a, 0, "schedule resume acme/report", "fires first at")
	said(a, 0, "schedule delete acme/report", "deleted")
	said(a, 2, "schedule trigger acme/report", "no instance has a schedule")

	said(a, 2, "schedule trigger report", "--stored", "report@work")
	for command, prefix := range map[string]string{"report --stored": "report/", "report@work": "schedule/report/"} {
		if id := withConfig(a, "schedule trigger "+command).Want(t, 0).Stdout; !strings.HasPrefix(id, prefix) {
			t.Errorf("%s: got the id %s, want it to begin with %s", command, id, prefix)
		}
	}
	said(a, 0, "schedule delete report")
	said(a, 2, "schedule delete report", "defined in the code or in magne.yaml")
	said(a, 0, "schedule trigger report", "schedule/report/")
}

func TestOnlyReadersMayStoreSchedules(t *testing.T) {
	t.Parallel()
	a := instance.Start(t, instance.Setup{Pools: reportPool, Top: "store: {readers: [backoffice]}"})
	err := trySchedule(t, guestURL(a), "work", yearlyInTokyo)
	if err == nil || !strings.Contains(err.Error(), "may not change schedules: add it to store.readers") {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestAStoredScheduleNeedsTheJSONCodec(t *testing.T) {
	t.Parallel()
	const others = ", tasks: {report: {builtin: echo}}}"
	a := instance.Start(t, instance.Setup{Pools: reportPool + "\nown: {codec: magne, queue: REPORT" + others + "\nevents: {events: report, store: true" + others})
	instance.Start(t, instance.Setup{URL: guestURL(a), Top: "fleet: {}", Pools: "foreign: {codec: celery" + others})
	for _, queue := range []string{"REPORT", "foreign"} {
		testenv.Eventually(t, "the queue "+queue+" is refused", func() (bool, any) {
			err := trySchedule(t, guestURL(a), queue, yearlyInTokyo)
			return err != nil && strings.Contains(err.Error(), "does not have the codec json"), err
		})
	}
	storeSchedule(t, guestURL(a), "events", yearlyInTokyo)
	id := strings.TrimSpace(withConfig(a, "schedule trigger acme/report").Want(t, 0).Stdout)
	said(a, 0, "job wait "+id, "acme")
}

func TestAStoredScheduleWhoseQueueIsFullCanBeDeleted(t *testing.T) {
	t.Parallel()
	a := instance.Start(t, instance.Setup{Pools: reportPool})
	instance.Dial(t, guestURL(a)).Declare("full", map[string]any{"x-max-length": int32(1), "x-overflow": "reject-publish"})
	storeSchedule(t, guestURL(a), "full", magne.Schedule{Name: "often", Every: time.Second})
	saysSoon(a, "schedule list --failing", "refused by the broker")
	saysSoon(a, "schedule delete often", "deleted the schedule")
}

func TestAFailingStoredScheduleIsReported(t *testing.T) {
	t.Parallel()
	a := instance.Start(t, instance.Setup{Pools: reportPool, HTTP: true})
	r := instance.Dial(t, guestURL(a))
	r.Declare("gone", nil)
	storeSchedule(t, r.URL, "work", yearlyInTokyo)
	storeSchedule(t, r.URL, "gone", magne.Schedule{Name: "lost", Every: time.Second})
	r.Remove("gone")
	hasMetric := func(line string) {
		testenv.Eventually(t, line, func() (bool, any) {
			_, body := a.Get("/metrics")
			return strings.Contains(body, line+"\n"), "another value"
		})
	}
	hasMetric("magne_stored_schedules_failing 1")
	saysSoon(a, "status", `such as lost: there is no queue "gone"`)
	instance.Contains(t, a.Look(1, "why", "schedules"), "lost cannot send its job")
	if list := withConfig(a, "schedule list --failing").Want(t, 0).Stdout; !strings.Contains(list, "lost") || strings.Contains(list, "acme") {
		t.Errorf("got %s, want only the failing schedule", list)
	}
	said(a, 0, "schedule delete lost")
	hasMetric("magne_stored_schedules_failing 0")
}

func TestStoredSchedulesSurviveARestoreAndAMoveToPostgreSQL(t *testing.T) {
	t.Parallel()
	setup := instance.Setup{Pools: reportPool}
	a := instance.Start(t, setup)
	storeSchedule(t, guestURL(a), "work", magne.Schedule{Name: "often", Every: time.Second})
	storeSchedule(t, guestURL(a), "work", yearlyInTokyo)
	said(a, 0, "schedule pause acme/report --reason unpaid")
	backup := filepath.Join(t.TempDir(), "backup")
	said(a, 0, "backup "+backup)
	a.Stop()
	if err := os.RemoveAll(a.Data()); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(a.Data(), os.DirFS(backup)); err != nil {
		t.Fatal(err)
	}

	postgres := testenv.Postgres(t)
	setup.Env = []string{"MAGNE_STORE_URL=" + postgres}
	a.Again(t, setup)
	saysSoon(a, "status", "holds 2 schedules, which no instance reads")
	moved := instance.CommandIn(t, a.Dir, setup.Env, nil, "migrate", a.Data(), "-c", a.Config).Want(t, 0)
	instance.Contains(t, moved.Stdout, "moved 2 schedules")
	saysSoon(a, "schedule list", "unpaid")
	next := time.Now().Add(time.Second).UTC().Format(time.RFC3339)
	db := storetest.Open(t, postgres)
	testenv.Eventually(t, "a later run is done", func() (bool, any) {
		n := storetest.CountRows(t, db, "magne_job WHERE state = 'done' AND id >= 'often/"+next+"'")
		return n > 0, n
	})
}

func TestABurstLeavesStoredSchedulesAlone(t *testing.T) {
	t.Parallel()
	setup := instance.Setup{Pools: "work: {store: true, tasks: {report: {builtin: echo}, nap: {builtin: sleep}}}"}
	a := instance.Start(t, setup)
	a.Look(0, "pause", "work")
	storeSchedule(t, guestURL(a), "work", magne.Schedule{Name: "often", Every: time.Second})
	a.PublishTo("work", 1, "nap", "3")
	a.Stop()
	during := time.Now().Add(2 * time.Second).UTC().Format(time.RFC3339)
	a.Again(t, instance.Setup{Args: []string{"--burst"}})
	if code := a.Wait(); code != 0 {
		t.Errorf("the burst has ended with %d, want 0", code)
	}
	db := storetest.Open(t, "sqlite:"+filepath.Join(a.Data(), "jobs.db"))
	storetest.Want(t, "runs during the burst", storetest.CountRows(t, db, "magne_job WHERE id = 'often/"+during+"'"), 0)
}

func TestTheWebUIChangesStoredSchedules(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	a := instance.Start(t, instance.Setup{Pools: reportPool})
	storeSchedule(t, guestURL(a), "work", yearlyInTokyo)
	v := visit{Browser: browser.Start(t), t: t, app: a}
	v.openUI()
	v.Click("Schedules")
	v.Sees("Defined by the application", "acme/report")
	v.does("Pause", "Pause the schedule", "The schedule is paused.")
	v.does("Run now", "Send the job", "Sent the job acme/report/")
	v.does("Delete", "Delete the schedule", "The schedule is deleted.", "No schedules")
}
