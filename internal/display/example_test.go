package display_test

import (
	"fmt"

	"github.com/magne-actors/magne-actors/internal/display"
)

func Example() {
	fmt.Println(display.Count(2, "message"), display.BytesText(1536), display.Printable("a\x1b[2J"))
	// Output: 2 messages 1.5 KiB "a\x1b[2J"
}

func ExampleCount() {
	fmt.Println(display.Count(1, "job"))
	fmt.Println(display.Count(1240, "job"))
	fmt.Println(display.Quantity(1240, "job"))
	fmt.Println(display.CountPhrase(2, "job waits", "jobs wait"))
	// Output:
	// 1 job
	// 1240 jobs
	// 1,240 jobs
	// 2 jobs wait
}
