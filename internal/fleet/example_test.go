package fleet_test

import (
	"fmt"

	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/task"
)

func ExampleDefine() {
	def, err := fleet.Define(task.Schedule{Name: "nightly", Task: "report", Queue: "work", Cron: "30 2 * * *"}, "json")
	fmt.Println(string(def), err)
	// Output: {"schedule":{"name":"nightly","task":"report","queue":"work","cron":"30 2 * * *"},"codec":"json"} <nil>
}
