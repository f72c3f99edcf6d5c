package job_test

import (
	"fmt"

	"github.com/magne-actors/magne-actors/internal/job"
)

func Example() {
	headers := map[string]any{job.HeaderNeeds: "then group", job.HeaderExpires: "2026-12-24T18:00:00Z"}
	fmt.Println(job.Needs(headers))
	fmt.Println(job.Expires(headers))
	// Output:
	// [group] <nil>
	// 2026-12-24 18:00:00 +0000 UTC <nil>
}
