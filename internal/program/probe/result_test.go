package probe_test

import (
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/program/probe"
)

func TestRemedyFitsTheReasonOfTheEmbeddedBroker(t *testing.T) {
	for reason, want := range map[string]string{
		"low on disk":                        "Free disk space",
		"disk failed":                        "A write to the broker's disk has failed",
		"cannot open a file":                 "The broker's log names the file",
		"data directory deleted or replaced": "Put the data directory back",
	} {
		r := probe.Result{Embedded: true, Blocked: true, PublishError: reason}
		if got := r.PublishWarning().Remedy; !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", reason, got, want)
		}
	}
}

func TestRemedyNamesTheQueuesOfTheOldestSegment(t *testing.T) {
	for want, queues := range map[string][]string{"They are in mail, reports.": {"mail", "reports"}, "`magne-actors broker status` names their queues": nil} {
		r := probe.Result{Embedded: true, Blocked: true, PublishError: "low on disk", OldestSegmentQueues: queues}
		if got := r.PublishWarning().Remedy; !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
