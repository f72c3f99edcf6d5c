package task_test

import (
	"context"
	"errors"
	"math"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/taskcontext"
	"github.com/magne-actors/magne-actors/task"
)

type returned struct {
	result string
	err    error
}

func (r *returned) Return(result []byte, err error) { r.result, r.err = string(result), err }

type careless struct{}

func (careless) MarshalJSON() ([]byte, error) { panic("not ready") }

func TestFuncResult(t *testing.T) {
	half := func(_ context.Context, n int) (any, error) {
		switch {
		case n == 0:
			return math.Inf(1), nil
		case n == 1:
			return careless{}, nil
		case n%2 != 0:
			return n, errors.New("odd")
		}
		return map[string]int{"half": n / 2}, nil
	}
	for args, want := range map[string]struct{ result, failure, err string }{
		`[8]`: {result: `{"half":4}`},
		`[3]`: {err: "odd"},
		`[0]`: {failure: "json: unsupported value: +Inf"},
		`[1]`: {failure: "panic: not ready"},
		`[]`:  {err: `task "half": wants exactly 1 argument (int), got 0`},
	} {
		var got returned
		ctx := context.WithValue(t.Context(), taskcontext.ResultKey{}, &got)
		err := task.FuncResult(half).Handle(ctx, &task.Message{Name: "half", Args: []byte(args)})
		if got.result != want.result || !is(got.err, want.failure) || !is(err, want.err) {
			t.Errorf("%s: got %+v, %v, want %+v", args, got, err, want)
		}
	}
	if err := task.FuncResult(half).Handle(t.Context(), &task.Message{Args: []byte(`[1]`)}); err != nil {
		t.Errorf("nobody asks for the result: %v", err)
	}
}

func is(err error, text string) bool {
	return err == nil && text == "" || err != nil && text != "" && strings.Contains(err.Error(), text)
}

func TestAnErrorInAMapIsNotSentAsAnEmptyObject(t *testing.T) {
	value := map[string]any{"err": errors.New("declined")}
	var got returned
	ctx := context.WithValue(t.Context(), taskcontext.ResultKey{}, &got)
	task.Return(ctx, value)
	fromReturn := got.err
	_ = task.FuncResult(func(context.Context, struct{}) (any, error) { return value, nil }).Handle(ctx, &task.Message{})
	_, _, fromArguments := task.Arguments(value)
	for name, err := range map[string]error{"Return": fromReturn, "FuncResult": got.err, "Arguments": fromArguments} {
		if !is(err, `["err"] is an error`) {
			t.Errorf("%s: got %v, want an error that names the key", name, err)
		}
	}
}

func TestReturnAcceptsUnexportedFieldsBesideExportedOnes(t *testing.T) {
	var got returned
	task.Return(context.WithValue(t.Context(), taskcontext.ResultKey{}, &got), order{Prices: map[string]uint64{}, note: "cached"})
	if got.err != nil || got.result != `{"Name":"","Prices":{},"Extra":null}` {
		t.Errorf("got %+v, want the exported fields", got)
	}
}
