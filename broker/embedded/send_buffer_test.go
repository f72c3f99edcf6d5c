package embedded

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// A client may finish its own writes before it reads its deliveries, so those must not stop the broker from reading.
func TestALargeBodyStopsTheReaderOnlyAsAReply(t *testing.T) {
	body := make([]byte, engine.LargeBody+1)
	ch := &channel{conn: &conn{frameMax: 128 << 10}}
	for _, isReply := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newSendBuffer(1 << 20)
			w.mu.Lock()
			if isReply {
				w.replyContent(ch, nil, body)
			} else {
				w.content(ch, nil, body)
			}
			w.mu.Unlock()
			w.method(1, &wire.BasicQosOk{})
			var reads atomic.Bool
			go func() {
				w.waitForRoom()
				reads.Store(true)
			}()
			synctest.Wait()
			if reads.Load() == isReply {
				t.Errorf("the body is a reply: %v; the reader continues: got %v, want %v", isReply, isReply, !isReply)
			}
			w.take(nil)
		})
	}
}
