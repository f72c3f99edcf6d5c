package workercheck_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/instancecmd/workercheck"
	"github.com/magne-actors/magne-actors/internal/osproc"
)

// A program that is no worker.
func Example() {
	report, err := workercheck.Run(context.Background(), workercheck.Options{
		Command: []string{"sh", "-c", "echo hello >&4 || exit 1"},
		Timeout: time.Minute,
	})
	if errors.Is(err, osproc.ErrNotSupported) {
		fmt.Println("hello: failed")
		return
	} else if err != nil {
		fmt.Println(err)
		return
	}
	for _, row := range report.Rows {
		if row.Result == workercheck.Failed {
			fmt.Printf("%s: %s\n", row.Name, row.Result)
		}
	}
	// Output: hello: failed
}
