package magnetest_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/magnetest"
	"github.com/magne-actors/magne-actors/task"
)

func TestAStubThatIsRateLimitedHoldsNoOtherCall(t *testing.T) {
	var r magnetest.Recorder
	ask := magne.Func[bool, string]{Name: "ask", MaxRunning: 1}
	magnetest.Stub(&r, ask, func(_ context.Context, refuse bool) (string, error) {
		if refuse {
			return "", task.RateLimited(errors.New("429"), time.Hour)
		}
		return "answer", nil
	})
	if _, err := ask.Call(t.Context(), &r, true); err == nil || !strings.Contains(err.Error(), "429") {
		t.Errorf("got %v, want the stub's error", err)
	}
	if got, err := ask.Call(t.Context(), &r, false); got != "answer" || err != nil {
		t.Errorf("got %q and %v, want the answer", got, err)
	}
}
