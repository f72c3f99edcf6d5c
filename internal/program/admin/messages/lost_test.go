package messages

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/sendqueue"
)

func TestMarkLost(t *testing.T) {
	for cause, want := range map[error]bool{
		io.EOF: true, broker.ErrUnknown: true, broker.ErrUnreachable: true, sendqueue.ErrClosed: true,
		fleet.ErrNobody: false, fleet.ErrBlocked: false, broker.ErrForbidden: false, broker.ErrRefused: false, context.DeadlineExceeded: false,
	} {
		err := fmt.Errorf("send: %w", cause)
		if got := MarkLost(err); errors.Is(got, amqp.ErrLost) != want || !errors.Is(got, cause) || got.Error() != err.Error() {
			t.Errorf("%v: got %v, want the same text and cause, and %t for ErrLost", cause, got, want)
		}
	}
	if err := MarkLost(nil); err != nil {
		t.Errorf("got %v for nil", err)
	}
}
