package clip_test

import (
	"fmt"

	"github.com/magne-actors/magne-actors/internal/clip"
)

func Example() {
	fmt.Println(clip.Text("naïve", 6), clip.Text("naïve", 3))
	// Output: naïve na...
}

func ExampleList() {
	names := []string{"a", "b", "c"}
	fmt.Println(clip.List(names, 3))
	fmt.Println(clip.List(names, 2))
	// Output:
	// a, b, c
	// a, b and 1 more
}
