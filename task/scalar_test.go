package task_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"reflect"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/task"
)

// asJSON holds that a handler of A gets of m what encoding/json makes of text.
func asJSON[A any](t *testing.T, m *task.Message, text string) {
	t.Helper()
	var got, want A
	d := json.NewDecoder(strings.NewReader(text))
	d.DisallowUnknownFields()
	fits := d.Decode(&want) == nil && json.Valid([]byte(text))
	err := task.Func(func(_ context.Context, a A) error { got = a; return nil }).Handle(t.Context(), m)
	if fits != (err == nil) || fits && !reflect.DeepEqual(got, want) {
		t.Errorf("%T of %s: got %v and the error %v, want %v and that it fits is %v", got, text, got, err, want, fits)
	}
}

func anywhereAsJSON[V any](t *testing.T, value string) {
	t.Helper()
	list := "[ " + value + " ," + value + "]"
	asJSON[[]V](t, &task.Message{Args: []byte(list)}, list)
	for _, key := range []string{"A", "a", "B", "b", "-", `\u0041`, "Inner"} {
		object := `{"N":1,"` + key + `": ` + value + ` }`
		m := &task.Message{Kwargs: []byte(object)}
		type Inner struct{ A V }
		asJSON[struct {
			N int
			A V
			B V `json:"b,omitempty"`
		}](t, m, object)
		asJSON[struct {
			N int
			B V `json:"A"`
			A V
		}](t, m, object)
		asJSON[struct {
			N int
			A int `json:",string"`
		}](t, m, object)
		asJSON[struct {
			N int
			A V `json:"-"`
		}](t, m, object)
		asJSON[struct {
			Inner
			N int
		}](t, m, object)
	}
}

func FuzzArgumentsAreThoseOfEncodingJSON(f *testing.F) {
	for value := range strings.FieldsSeq(`0 -0 -1 127 128 256 1.0 1e2 1e39 1e999 +1 0x1 NaN true false null "" "7" "INFO" "ä\n\ud800" [1] {"A":1} 1,"N":null 1]`) {
		f.Add(value)
	}
	f.Add("\"\xff\"")
	f.Add(strings.Repeat("[", 40) + strings.Repeat("]", 40))
	f.Fuzz(func(t *testing.T, value string) {
		anywhereAsJSON[int8](t, value)
		anywhereAsJSON[uint16](t, value)
		anywhereAsJSON[float32](t, value)
		anywhereAsJSON[string](t, value)
		anywhereAsJSON[bool](t, value)
		anywhereAsJSON[slog.Level](t, value)
		anywhereAsJSON[json.Number](t, value)
		anywhereAsJSON[*int](t, value)
		anywhereAsJSON[any](t, value)
	})
}
