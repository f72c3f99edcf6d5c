package units_test

import (
	"fmt"

	"github.com/magne-actors/magne-actors/internal/units"
)

func Example() {
	rate, _ := units.ParseRate("5 per minute")
	fmt.Println(units.FormatRate(rate.PerSecond(), 0))
	fmt.Println(units.ParseDuration("1d12h"))
	// Output:
	// 5/m
	// 36h0m0s true
}
