package lifecycle

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"modernc.org/sqlite"
	"pgregory.net/rapid"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

var sequences = flag.Int("sequences", 0, "how many sequences TestOnServers runs")

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // saves about a quarter of the CPU time
	os.Exit(testenv.Main(m).Run())
}

// simulate runs a sequence in virtual time.
func simulate(t *testing.T, s sequence, instances int) (h *history) {
	t.Helper()
	inVirtualTime(t, s.brokerMillis, s.storeMillis, instances, func(ctx context.Context, c *cluster) {
		h = c.test(ctx, s.steps, 500*time.Millisecond)
	})
	return h
}

// inVirtualTime calls test with a cluster on the embedded broker and SQLite, whose instances have not started.
func inVirtualTime(t *testing.T, brokerMillis, storeMillis, instances int, test func(context.Context, *cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b := must(embedded.Open(embedded.Options{}))
		defer b.Close()
		file := must(sqlite.NewConnector("file:" + filepath.Join(t.TempDir(), "jobs.db") + "?_journal_mode=WAL&_synchronous=OFF&_busy_timeout=5000"))
		stall, late := new(atomic.Int64), new(atomic.Int64)
		db := sql.OpenDB(slowDatabase{file, time.Duration(storeMillis) * time.Millisecond, instances > 1, stall, late})
		defer db.Close()
		db.SetMaxIdleConns(16)
		c := &cluster{db: db, stall: stall, late: late, instances: make([]*magne.Runtime, instances), dialer: amqp.Local(func(ctx context.Context) (net.Conn, error) {
			conn, err := b.Dial(ctx)
			return slowConn{conn, time.Duration(brokerMillis) * time.Millisecond}, err
		})}
		c.observer = amqp.Local(b.Dial)
		test(t.Context(), c)
		elapse(time.Minute) // for the timers of closed connections
	})
}

func TestSequences(t *testing.T) {
	var first sync.Once
	rapid.Check(t, func(r *rapid.T) {
		s := rapid.Custom(drawSequence).Draw(r, "sequence")
		if h := simulate(t, s, 1); h.violations != nil {
			r.Log(h)
			first.Do(func() { t.Logf("the first failure, which may not appear again:\n%#v\n%v", s, h) })
			r.Fatal("the sequence violates a rule") // rapid shrinks a failure only if its text stays the same
		}
	})
}

// onServers returns a cluster of two instances that have not started, with a virtual host and a schema of its own.
func onServers(t *testing.T, server *testenv.Database, n int) *cluster {
	t.Helper()
	db := must(database.Open(fmt.Sprint(server.URL, "&search_path=test", n), database.Options{}))
	t.Cleanup(func() { db.Close() })
	must(db.ExecContext(t.Context(), fmt.Sprint("CREATE SCHEMA test", n)))
	_, url := testenv.SharedNode(t).VirtualHost(t)
	return &cluster{db: db, instances: make([]*magne.Runtime, 2), dialer: amqp.Dialer{URL: url}, observer: amqp.Dialer{URL: url}}
}

func TestOnServers(t *testing.T) {
	if *sequences == 0 {
		return // it runs in real time, so it belongs to `make soak`
	}
	server := testenv.StartPostgres(t)
	for n := range *sequences {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			c := onServers(t, server, n)
			s := rapid.Custom(drawSequence).Example(int(testenv.Seed()%(1<<30)) + n)
			if h := c.test(t.Context(), s.steps, 2*time.Second); h.violations != nil {
				t.Errorf("%#v\n%v", s, h)
			}
		})
	}
}
