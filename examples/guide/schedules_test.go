package guide_test

import (
	"context"
	"fmt"
	"time"
	_ "time/tzdata"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/store"
)

func Example_schedules() {
	ran := make(chan string, 1)
	doReport := func(_ context.Context, kind string) error {
		select {
		case ran <- kind:
		default:
		}
		return nil
	}

	report := magne.Job[string]{Name: "report"}
	nightly := report.On(magne.Schedule{Cron: "30 2 * * *", Timezone: "Europe/Berlin"}, "daily")

	// The sample cannot wait for the night, so it has a second schedule.
	often := report.On(magne.Schedule{Name: "often", Every: time.Second}, "daily")
	_, stop := start(magne.Options{}, report.Do(doReport), nightly, often)
	defer stop()
	fmt.Println(<-ran, "report")
	// Output: daily report
}

func Example_storedSchedules() {
	ctx := context.Background()
	db, remove := temporaryDatabase()
	defer remove()
	records, err := store.Open(ctx, db, store.Options{})
	check(err)
	report := magne.Job[string]{Name: "report"}
	m, stop := start(magne.Options{Store: records}, report.Do(func(context.Context, string) error { return nil }))
	defer stop()

	weekly := magne.Schedule{Name: "acme/report", Cron: "0 6 * * mon", Timezone: "Asia/Tokyo"}
	_, err = report.SetSchedule(ctx, m, weekly, "acme")
	check(err)
	schedules, err := magne.Schedules(ctx, m, "acme/")
	check(err)
	check(magne.Unschedule(ctx, m, "acme/report"))

	fmt.Println(schedules[0].Name, schedules[0].State, schedules[0].Next.Weekday())
	// Output: acme/report active Monday
}
