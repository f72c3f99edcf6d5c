package treeview_test

import (
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/treeview"
	"github.com/magne-actors/magne-actors/internal/treenode"
)

func TestStatusDoesNotAdviseResumeDuringAPurge(t *testing.T) {
	s := &control.Status{Suspended: []control.Problem{{ID: "router:w", LastError: "queue w, " + treenode.PurgeDetail}}}
	if got := treeview.Status(s, time.Now(), treeview.Options{}); strings.Contains(got, "resume") || !strings.Contains(got, "until the purge") {
		t.Errorf(`got %s, want a status with "until the purge" and without "resume"`, got)
	}
}
