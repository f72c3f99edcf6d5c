package task

import (
	"context"
	"encoding/json"

	"github.com/magne-actors/magne-actors/internal/jsonloss"
	"github.com/magne-actors/magne-actors/internal/taskcontext"
)

// Return sets v, encoded as JSON, as the result of the task that ctx belongs to. A waiting caller
// receives it when the task is done; without one, v is not encoded. If v cannot be encoded, the task
// still succeeds and the caller is told why there is no result. That includes a string that is not UTF-8,
// and a part that would arrive as {} because it has no exported fields, as most errors would.
func Return(ctx context.Context, v any) {
	if r, ok := ctx.Value(taskcontext.ResultKey{}).(taskcontext.Returner); ok {
		r.Return(encode(v))
	}
}

// encode recovers from a panic in MarshalJSON, because the task's work is already done and must not
// fail.
func encode(v any) (text []byte, err error) {
	defer recoverTo(&err)
	if text, err = json.Marshal(v); err != nil {
		return nil, err
	}
	if err := jsonloss.CheckEncoded(v, text); err != nil {
		return nil, err
	}
	return text, nil
}

func encodeUnchanged[R any](r R) (text []byte, err error) {
	defer recoverTo(&err)
	if text, err = json.Marshal(r); err != nil {
		return nil, err
	}
	if err := checkRoundTrip(r, text); err != nil {
		return nil, err
	}
	return text, nil
}

// FuncResult is like Func for a function that returns a result. If the error is nil, the result is
// passed on as by [Return]. A result that would not be decoded as an equal value counts as one that
// cannot be encoded.
func FuncResult[A, R any](f func(context.Context, A) (R, error)) Handler {
	return Func(func(ctx context.Context, a A) error {
		result, err := f(ctx, a)
		if r, ok := ctx.Value(taskcontext.ResultKey{}).(taskcontext.Returner); ok && err == nil {
			r.Return(encodeUnchanged(result))
		}
		return err
	})
}
