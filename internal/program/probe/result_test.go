package probe_test

import (
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/program/probe"
)

func TestRemedyFitsTheReasonOfTheEmbeddedBroker(t *testing.T) {
	for reason, want := range map[string]string{
		"low on disk":                        "Free disk space",
		"data directory deleted or replaced": "Put the data directory back",
	} {
		r := probe.Result{Embedded: true, Blocked: true, PublishError: reason}
		if got := r.PublishWarning().Remedy; !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", reason, got, want)
		}
	}
}
