package amqp

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
)

func TestAFailedWriteCountsAsALostConnection(t *testing.T) {
	a := &Admin{connection: &connection{socket: new(coalescer)}}
	for cause, want := range map[error]bool{net.ErrClosed: true, io.ErrClosedPipe: true, &net.OpError{Op: "write", Err: syscall.EPIPE}: true, context.Canceled: false} {
		if err := a.explain(newOperation(needsRead, "purge"), cause); errors.Is(err, ErrLost) != want {
			t.Errorf("got %v, want ErrLost = %v", err, want)
		}
	}
}
