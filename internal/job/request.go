package job

import (
	"fmt"
	"strings"
)

// StoreRequest is what errors call a request to the job store.
const StoreRequest = "the request to the job store"

// WithoutRequestID replaces "job ID" with [StoreRequest] in the text of err, which may be nil. The result wraps err.
// A request is sent like a job, so users would mistake its id for that of one of their own jobs.
func WithoutRequestID(err error, id string) error {
	if err == nil {
		return nil
	}
	text := strings.Replace(err.Error(), "job "+id, StoreRequest, 1)
	// %.0w wraps err without printing it. A new error type would change task.ErrorKind, on which retry_on depends.
	return fmt.Errorf("%s%.0w", text, err)
}
