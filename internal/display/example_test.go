package display_test

import (
	"fmt"

	"github.com/magne-actors/magne-actors/internal/display"
)

func Example() {
	fmt.Println(display.Count(2, "message"), display.BytesText(1536), display.Printable("a\x1b[2J"))
	// Output: 2 messages 1.5 KiB "a\x1b[2J"
}
