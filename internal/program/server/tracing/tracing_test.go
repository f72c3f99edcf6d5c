package tracing

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel"
)

func TestFailedExportsAreLoggedOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		logErrors(slog.New(slog.NewTextHandler(&log, nil)))
		for range 180 {
			otel.Handle(errors.New("connection refused"))
			<-time.After(time.Second)
		}
		if got := strings.Count(log.String(), "spans are not exported"); got != 3 {
			t.Errorf("got %d warnings in 3 minutes, want 3", got)
		}
	})
}
