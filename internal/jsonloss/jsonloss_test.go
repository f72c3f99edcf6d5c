package jsonloss_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/magne-actors/magne-actors/internal/jsonloss"
)

type hidden struct{ n int }

type cached struct {
	sync.Mutex
	Name  string
	Cause error `json:"-"`
	cache map[string]error
}

type outcome struct{ Err error }

type statusError struct{ Code int }

func (e *statusError) Error() string { return strconv.Itoa(e.Code) }

type custom struct{ err error }

func (c custom) MarshalJSON() ([]byte, error) { return json.Marshal(c.err.Error()) }

type linked struct {
	*linked
	N int
}

func checkEncoded(t *testing.T, v any) error {
	t.Helper()
	text, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return jsonloss.CheckEncoded(v, text)
}

func TestALostPartIsNamed(t *testing.T) {
	failure := errors.New("no")
	for want, v := range map[string]any{
		`["err"] is an error`:         map[string]any{"err": failure},
		"[1] is an error":             []error{nil, fmt.Errorf("a: %w", failure)},
		"[0].Err is an error":         []any{&fs.PathError{Err: failure}},
		"outcome.Err is an error":     outcome{context.DeadlineExceeded},
		"[0] is a jsonloss_test.hidd": []any{hidden{1}},
		"[0] is a big.Int":            []any{*big.NewInt(1)}, // only its pointer encodes itself
		"[0] is not UTF-8":            []any{"\xff"},
		`"] is not UTF-8`:             map[string]int{"\xff": 1},
	} {
		if err := checkEncoded(t, v); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestHealthyValuesAreAccepted(t *testing.T) {
	failure := errors.New("no")
	locked := &cached{Name: "a", Cause: failure, cache: map[string]error{"a": failure}}
	locked.Lock()
	defer locked.Unlock()
	cycle := &linked{N: 1}
	cycle.linked = cycle
	shadowed := struct {
		outcome
		Err string
	}{outcome{failure}, "no"}
	omitted := struct {
		outcome `json:"-"`
		N       int
	}{outcome{failure}, 1}
	structs := []any{locked, cycle, shadowed, omitted, linked{}, hidden{}, outcome{}, &statusError{404}}
	ownFormats := []any{custom{failure}, time.Now(), big.NewInt(1), netip.MustParseAddr("::1"), json.RawMessage("{}")}
	others := []any{nil, map[string]struct{}{"a": {}}, []byte{0xff}, "\ufffd", 1e300}
	for _, v := range slices.Concat(structs, ownFormats, others) {
		if err := checkEncoded(t, []any{v, struct{}{}}); err != nil { // the {} makes the check inspect v
			t.Errorf("%T: got %v, want no error", v, err)
		}
	}
}

func TestOnlyAnInterfaceRefusesALargeInteger(t *testing.T) {
	const text = `{"ID":1234567890123456789,"Extra":{"n":1e20,"id":"1234567890123456789"}}`
	type event[T any] struct {
		ID    T
		Extra any
	}
	for _, into := range []any{new(event[int64]), new(event[float64]), new(event[json.Number]), new(json.RawMessage), new(struct{ Extra any })} {
		if err := jsonloss.Unmarshal([]byte(text), into); err != nil {
			t.Errorf("%T: got %v, want no error", into, err)
		}
	}
	for want, into := range map[string]any{"value.ID would round": new(event[any]), `value["ID"] would round`: new(any)} {
		if err := jsonloss.Unmarshal([]byte(text), into); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestNumbersKeepTheirDigitsOrAreRefused(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		padding := rapid.StringMatching(`[a1-]{0,40}`).Draw(t, "padding")
		number := rapid.OneOf(rapid.Int64().AsAny(), rapid.Uint64().AsAny(), rapid.Float64().AsAny()).Draw(t, "number")
		text, _ := json.Marshal([]any{padding, rapid.IntRange(-999, 999).Draw(t, "before"), number})
		var got any
		err := jsonloss.Unmarshal(text, &got)
		again, _ := json.Marshal(got)
		if changed := string(again) != string(text); changed != (err != nil) {
			t.Fatalf("%s became %s, with the error %v", text, again, err)
		}
	})
}
