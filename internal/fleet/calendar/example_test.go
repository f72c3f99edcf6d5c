package calendar_test

import (
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/internal/fleet/calendar"
	"github.com/magne-actors/magne-actors/task"
)

func Example() {
	c, _ := calendar.Parse(task.Schedule{Name: "nightly", Cron: "30 2 * * *", Timezone: "Europe/Berlin"})
	next := c.Next(time.Date(2026, 12, 17, 12, 0, 0, 0, time.UTC))
	fmt.Println(next, c.ID(next))
	// Output: 2026-12-18 02:30:00 +0100 CET schedule/nightly/2026-12-18T01:30:00Z
}
