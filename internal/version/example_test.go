package version_test

import (
	"fmt"
	"runtime/debug"

	"github.com/magne-actors/magne-actors/internal/version"
)

func ExampleOf() {
	application := &debug.BuildInfo{Deps: []*debug.Module{{Path: "github.com/magne-actors/magne-actors", Version: "v0.2.0"}}}
	fmt.Println(version.Of(application))
	// Output: v0.2.0
}
