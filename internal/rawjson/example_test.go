package rawjson_test

import (
	"fmt"

	"github.com/magne-actors/magne-actors/internal/rawjson"
)

func Example() {
	body := []byte(`{"task": "resize", "args": ["a.png", [640, 480] ]}`)
	if rawjson.Check(body, '{', 3) == nil {
		parts := rawjson.Fields(body, "task", "args")
		fmt.Printf("%s %s\n", rawjson.Text(parts[0]), rawjson.AppendElements(nil, parts[1])[1])
	}
	// Output: resize [640, 480]
}
