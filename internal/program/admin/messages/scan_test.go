package messages

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

func TestCommandsNameTheIDsThatTheyDoNotFind(t *testing.T) {
	ids := []string{"real", "typo"}
	inScene(t, func(s *scene) {
		check := func(_ any, err error) {
			s.Helper()
			if exit.Status(err) != exit.CodeError || !strings.HasPrefix(err.Error(), "typo: no such") {
				s.Errorf("got %v, want an error for the id typo", err)
			}
		}
		s.fail("real", 0)
		check(s.Export(s.Context(), "dead", &dlq.Filter{IDs: ids}, io.Discard))
		check(s.Replay(s.Context(), DeadQueue{Name: "dead"}, &dlq.Filter{IDs: ids}, ReplayOptions{}))
		s.holds("work", "real")
		s.fail("real", 0)
		check(s.Drop(s.Context(), "dead", &dlq.Filter{IDs: ids}, DropOptions{}))
		s.delay("real", time.Hour)
		check(s.Reschedule(s.Context(), &DelayedFilter{IDs: ids}, time.Now().Add(time.Minute), false))
		check(s.Cancel(s.Context(), &DelayedFilter{IDs: ids}, false))
	})
}

// slowQueues is a connection on which each declaration finds no messages and no consumers, as for a slow quorum queue.
type slowQueues struct {
	net.Conn
	frame bytes.Buffer
}

func (c *slowQueues) Read(p []byte) (int, error) {
	const header, declareOK = 7, "\x00\x32\x00\x0b"
	if c.frame.Len() > 0 {
		return c.frame.Read(p)
	}
	if _, err := io.CopyN(&c.frame, c.Conn, header); err != nil {
		return 0, err
	}
	if _, err := io.CopyN(&c.frame, c.Conn, int64(binary.BigEndian.Uint32(c.frame.Bytes()[3:]))+1); err != nil {
		return 0, err
	}
	if b := c.frame.Bytes(); bytes.HasPrefix(b[header:], []byte(declareOK)) {
		clear(b[len(b)-9 : len(b)-1])
		<-time.After(slowCount)
	}
	return c.frame.Read(p)
}

func TestASlowQueueIsNotTakenForAnEmptyOne(t *testing.T) {
	inScene(t, func(s *scene) {
		const n = 40
		for i := range n {
			s.fail(fmt.Sprint(i), 0)
		}
		f := s.startStore(0)
		slow := s.opts.Dialer
		dial := slow.NetDial
		slow.NetDial = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			return &slowQueues{Conn: conn}, err
		}
		s.check(Open(s.Context(), Options{Dialer: slow}, func(c *Client) error {
			s.Client = c
			_, err := c.Replay(s.Context(), DeadQueue{Name: "dead"}, &dlq.Filter{}, ReplayOptions{})
			s.expect((*scene).purgeWork, n, exit.CodeOK)
			return err
		}))
		if got := f.reported.Load(); got != n {
			s.Errorf("got %d reported jobs, want %d", got, n)
		}
	})
}
