package magne_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/magnetest"
)

func TestAJobThatNoWorkerCouldRunIsRefused(t *testing.T) {
	var r magnetest.Recorder
	resize := magne.Job[string]{Name: "resize"}
	large := strings.Repeat("a", 1<<20)
	for _, c := range []struct {
		job  magne.Chain[any]
		want string
	}{
		{resize.With(large), "raise Job.MaxBody"},
		{magne.Then(resize.With(""), resize.With(large)), "raise Job.MaxBody"},
		{resize.With("", magne.Header("a", large[:70_000])), "exceed 64 KiB"},
		{resize.With(large[100:]), "<nil>"},
	} {
		if _, err := c.job.Send(t.Context(), &r); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("got %v, want %s", err, c.want)
		}
	}
	if got := len(r.Messages()); got != 1 {
		t.Errorf("got %d jobs, want only the one within the limits", got)
	}
}

func TestMaxBodyAppliesToTheSenderAndThePool(t *testing.T) {
	count := magne.Func[string, int]{Name: "count", MaxBody: 2 << 20}
	m := magnetest.Start(t, count.Do(func(_ context.Context, text string) (int, error) { return len(text), nil }))
	if got, err := count.Call(t.Context(), m, strings.Repeat("a", 1<<20)); got != 1<<20 {
		t.Errorf("got %d, %v, want the length of the text", got, err)
	}
}
