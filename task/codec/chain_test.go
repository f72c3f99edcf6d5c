package codec

import (
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/task"
)

func TestTooManyStepsAreRefusedBeforeTheyAreDecoded(t *testing.T) {
	steps := "[" + strings.Repeat("{},", 340_000) + "{}]"
	for then, want := range map[string]string{
		steps:                                 "a chain of 340002 steps, want at most 64",
		`[{"task":"b","THEN":` + steps + `}]`: "step 2 has steps of its own",
	} {
		raw := &task.Raw{Body: []byte(`{"task":"a","then":` + then + `}`), Headers: map[string]any{HeaderNeeds: NeedsThen}}
		var err error
		allocations := testing.AllocsPerRun(1, func() { _, err = JSON{}.Decode(raw) })
		if err == nil || !strings.Contains(err.Error(), want) || allocations > 100 {
			t.Errorf("got %v after %v allocations, want %q after a few", err, allocations, want)
		}
	}
}
