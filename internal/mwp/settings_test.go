package mwp_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/mwp"
)

func TestInvalidSettingsDoNotRefuseAWorker(t *testing.T) {
	hello := &mwp.Frame{Caps: []string{mwp.CapPolicies}, Body: []byte(`{"settings": {"priorities": 2.5, "max_body": 100}, "default_queue": "work"}`)}
	got, err := mwp.DeclarationsOf(hello)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(mwp.Declarations{DefaultQueue: "work", Settings: mwp.Settings{MaxBody: 100}}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
