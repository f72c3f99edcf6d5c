package task_test

import (
	"context"
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/task"
)

type picture struct {
	Path  string `json:"path"`
	Width int    `json:"width,omitempty"`
}

// TestArguments: what Arguments makes of a value, Func makes the value of.
func TestArguments(t *testing.T) {
	at := time.Date(2026, 12, 24, 18, 0, 0, 0, time.UTC)
	there := &picture{Path: "b.png", Width: 3}
	roundTrip(t, picture{Path: "a.png"}, "", `{"path":"a.png"}`)
	roundTrip(t, there, "", `{"path":"b.png","width":3}`)
	roundTrip(t, &there, "", `{"path":"b.png","width":3}`)
	roundTrip(t, struct{}{}, "", `{}`)
	roundTrip(t, "a.png", `["a.png"]`, "")
	roundTrip(t, 7, `[7]`, "")
	roundTrip(t, at, `["2026-12-24T18:00:00Z"]`, "")
	roundTrip(t, &at, `["2026-12-24T18:00:00Z"]`, "")
	roundTrip(t, []byte("abc"), `["YWJj"]`, "")
	roundTrip(t, json.RawMessage(`{"a":[1]}`), `[{"a":[1]}]`, "")
	roundTrip(t, []string{"a", "b"}, `["a","b"]`, "")
	roundTrip(t, []picture{{Path: "a"}}, `[{"path":"a"}]`, "")
	roundTrip(t, [2]int{1, 2}, `[1,2]`, "")
	roundTrip(t, map[string]int{"a": 1}, "", `{"a":1}`)
	roundTrip(t, []int{}, `[]`, "")
}

func roundTrip[A any](t *testing.T, a A, wantArgs, wantKwargs string) {
	t.Helper()
	args, kwargs, err := task.Arguments(a)
	if err != nil || string(args) != wantArgs || string(kwargs) != wantKwargs {
		t.Errorf("%#v: got %s and %s, %v", a, args, kwargs, err)
	}
	err = task.Func(func(_ context.Context, got A) error {
		if !reflect.DeepEqual(got, a) {
			t.Errorf("got %#v, sent %#v", got, a)
		}
		return nil
	}).Handle(t.Context(), &task.Message{Name: "t", Args: args, Kwargs: kwargs})
	if err != nil {
		t.Errorf("%#v: %v", a, err)
	}
}

// TestNoArguments: a nil is none where that is possible, and what is no JSON is refused.
func TestNoArguments(t *testing.T) {
	for _, nothing := range []func() (json.RawMessage, json.RawMessage, error){
		func() (json.RawMessage, json.RawMessage, error) { return task.Arguments((*picture)(nil)) },
		func() (json.RawMessage, json.RawMessage, error) { return task.Arguments([]int(nil)) },
		func() (json.RawMessage, json.RawMessage, error) { return task.Arguments(map[string]int(nil)) },
	} {
		if args, kwargs, err := nothing(); args != nil || kwargs != nil || err != nil {
			t.Errorf("got %s, %s, %v, want nil for all three", args, kwargs, err)
		}
	}
	for _, wrong := range []func() (json.RawMessage, json.RawMessage, error){
		func() (json.RawMessage, json.RawMessage, error) { return task.Arguments((*[2]int)(nil)) },
		func() (json.RawMessage, json.RawMessage, error) { return task.Arguments(make(chan int)) },
		func() (json.RawMessage, json.RawMessage, error) {
			return task.Arguments(map[string]any{"f": func() {}})
		},
	} {
		if _, _, err := wrong(); err == nil || !strings.HasPrefix(err.Error(), "the arguments (") {
			t.Errorf(`got %v, want an error that begins with "the arguments ("`, err)
		}
	}
}
