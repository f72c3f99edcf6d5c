package completion_test

import (
	"fmt"

	"github.com/magne-actors/magne-actors/actors/internal/completion"
)

// A dead letter is confirmed before the original message is acked.
func Example() {
	s, step := completion.Begin(completion.Plan{Publish: true}, true)
	fmt.Println(step == completion.Publish, s.Next(completion.Confirmed) == completion.Ack)
	// Output: true true
}
