package clip_test

import (
	"fmt"

	"github.com/magne-actors/magne-actors/internal/clip"
)

func Example() {
	fmt.Println(clip.Text("naïve", 6), clip.Text("naïve", 3))
	// Output: naïve na...
}
