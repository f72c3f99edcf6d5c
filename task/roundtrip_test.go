package task_test

import (
	"context"
	"reflect"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/magne-actors/magne-actors/task"
)

type order struct {
	Name   string
	Count  *int64 `json:",omitempty"`
	Prices map[string]uint64
	Extra  any
	Cache  int `json:"-"`
	note   string
}

func TestArgumentsArriveEqualOrAreRefused(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sent := order{
			Name:   rapid.OneOf(rapid.String(), rapid.Just("\xff")).Draw(t, "name"),
			Count:  rapid.Ptr(rapid.Int64(), true).Draw(t, "count"),
			Prices: rapid.MapOf(rapid.String(), rapid.Uint64()).Draw(t, "prices"),
			Extra:  rapid.SampledFrom([]any{nil, "a", 1.5, int64(1<<53 + 1)}).Draw(t, "extra"),
			note:   rapid.SampledFrom([]string{"", "", "x"}).Draw(t, "note"),
		}
		args, kwargs, err := task.Arguments(sent)
		if lossy := sent.Name == "\xff" || sent.note != "" || sent.Extra == int64(1<<53+1); lossy != (err != nil) {
			t.Fatalf("got the error %v, want one: %v", err, lossy)
		}
		if err != nil {
			return
		}
		var got order
		h := task.Func(func(_ context.Context, o order) error { got = o; return nil })
		if err := h.Handle(t.Context(), &task.Message{Args: args, Kwargs: kwargs}); err != nil || !reflect.DeepEqual(got, sent) {
			t.Fatalf("got %+v and %v, want %+v", got, err, sent)
		}
	})
}

func TestArgumentsNameTheFieldThatWouldChange(t *testing.T) {
	if _, _, err := task.Arguments([]order{{note: "x"}}); err == nil || !strings.Contains(err.Error(), "[0].note is not exported") {
		t.Errorf("got %v, want the name of the field", err)
	}
	if _, _, err := task.Arguments(order{Cache: 1, Extra: map[string]any{"n": 3, "at": time.Now(), "tags": []string{"a"}}}); err != nil {
		t.Errorf("got %v, want no error", err)
	}
}
