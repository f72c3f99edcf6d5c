package storetest

import (
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// Suspend suspends a job with one wait, and blocks until it can report whether that was written.
// The name of the wait is also the job's message.
func Suspend(s *jobstore.Store, c *jobstore.Claim, kind jobstore.StepKind, name string, timeout time.Duration) bool {
	done := make(chan bool, 1)
	wait := jobstore.Wait{StepKey: jobstore.StepKey{Kind: kind, Name: name}, Number: 1, Timeout: timeout}
	s.Suspend(c, jobstore.Suspension{Waits: []jobstore.Wait{wait}, Message: []byte(name)}, func(written bool) { done <- written })
	return <-done
}

// Resume returns the messages of the due jobs. during runs between their publication and its confirmation.
func Resume(t *testing.T, s *jobstore.Store, during func()) string {
	t.Helper()
	var messages []string
	Must(s.ResumeDue(t.Context(), func(due []jobstore.DueJob) []jobstore.DueJob {
		for _, j := range due {
			messages = append(messages, string(j.Message))
		}
		during()
		return due
	}))(t)
	return strings.Join(messages, " ")
}
