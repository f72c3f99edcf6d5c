package throttle_test

import (
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/internal/fleet/throttle"
)

func Example() {
	limits := map[string]throttle.Limit{"api": {Rate: 0.5, Burst: 2}}
	holder := throttle.NewHolder("web-1", func() {})
	holder.Define(limits)
	gate := holder.Open("payments", "api", func() {})

	var table throttle.Table
	table.Allocate(limits, map[string]throttle.LatestReport{"web-1": {Report: new(holder.Report())}}, time.Now())
	holder.Heard(limits, table)

	fmt.Println(gate.Limit())
	for range 3 {
		ok, _ := gate.Enter("", 1)
		fmt.Println(ok)
	}
	// Output:
	// 30/m, burst 2
	// true
	// true
	// false
}
