package multiproc

import (
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/program/control"
)

func TestAReloadSupersedesOnlyEarlierCommands(t *testing.T) {
	for reloadBegins, want := range map[time.Duration]int{-time.Hour: 1, time.Hour: 0} {
		s := overrides{all: map[string][]override{}}
		s.note(control.Command{Verb: "scale", On: "w", Workers: 3})
		s.reloaded([]control.Change{{Pool: "w", Action: "restart"}}, time.Now().Add(reloadBegins))
		if got := len(s.all["w"]); got != want {
			t.Errorf("a reload that begins in %v: got %d commands, want %d", reloadBegins, got, want)
		}
	}
}
