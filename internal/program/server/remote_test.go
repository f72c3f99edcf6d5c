package server

import (
	"io"
	"log/slog"
	"os"
	"testing"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/internal/program/appconfig"
	"github.com/magne-actors/magne-actors/internal/program/server/pidbox"
	"github.com/magne-actors/magne-actors/supervisor/process"
	"github.com/magne-actors/magne-actors/task/codec"
)

// TestApplicationOfAnotherUser: its code runs with the rights of its workers or not at all.
func TestApplicationOfAnotherUser(t *testing.T) {
	in := &instance{log: slog.New(slog.DiscardHandler)}
	for user, ran := range map[string]int{"": 2, "nobody": 0} {
		dir := t.TempDir()
		s := process.Spec{User: user, Dir: dir, Command: []string{"touch", "magne_actors.celery", "worker"}}
		if n := in.node(t.Context(), io.Discard, &actors.Pool{Process: &process.Options{Spec: s}}); n != nil {
			t.Errorf("user %q: node %s", user, n.Name())
		}
		if files, err := os.ReadDir(dir); err != nil || len(files) != ran {
			t.Errorf("user %q: its command has made %v, %v", user, files, err)
		}
	}
}

// TestPoolsOfAReload: one that is new, or has another name, belongs to the application by its command.
func TestPoolsOfAReload(t *testing.T) {
	pool := func(name, command string) actors.Pool {
		return actors.Pool{Name: name, Mode: actors.Process, Codec: codec.Celery{App: true}, Process: &process.Options{Spec: process.Spec{Command: []string{command}}}}
	}
	app := &remote{command: []string{"app"}, pools: []string{"old"}, node: pidbox.New(new(appconfig.App), nil), companion: new(actors.Companion)}
	pools := []actors.Pool{pool("another", "other"), pool("new", "app"), pool("old", "app -c 4")}
	remotes{app}.attach(pools)
	for i, want := range []struct{ seen, companion bool }{{false, false}, {true, true}, {true, false}} {
		if p := &pools[i]; runsCelery(p) == want.seen || (p.Companion != nil) != want.companion {
			t.Errorf("%s has the codec %T and the companion %v, want %+v", p.Name, p.Codec, p.Companion, want)
		}
	}
}

func TestConcurrencyOfAnApplication(t *testing.T) {
	one, shared := &process.Options{Concurrency: 1}, &actors.Size{Min: 1, Max: 4, Share: "celery"}
	for want, pools := range map[int][]actors.Pool{
		5:   {{Name: "a", Process: one, Workers: 3}, {Name: "b", Process: one, Size: &actors.Size{Min: 1, Max: 2}}, {Name: "other", Workers: 9}},
		4:   {{Name: "a", Process: one, Size: shared}, {Name: "b", Process: one, Size: shared}},
		500: {{Name: "a", Process: &process.Options{Concurrency: 500}, Workers: 2}},
	} {
		if got := (&remote{pools: []string{"a", "b"}}).concurrency(pools); got != want {
			t.Errorf("got %d, want %d", got, want)
		}
	}
}
