package sdk_test

import (
	"fmt"
	"io/fs"

	"github.com/magne-actors/magne-actors/sdk"
)

func Example() {
	fmt.Println(fs.Glob(sdk.Files, "*"))
	// Output: [node python sh] <nil>
}
