package requestfaults

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/spool"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task/codec"
)

const (
	lease       = 4 * time.Second
	concurrency = 4
	// longestDelay is how far the delay queues are declared in advance.
	longestDelay = 15 * time.Second
)

// setup describes the instances of a site.
type setup struct {
	rabbitMQ, spool, twoInstances bool
}

// site is a virtual host and a database schema with their instances. It runs one case after another.
type site struct {
	instances []*node
	client    *magne.Runtime // only sends
	dialer    amqp.Dialer    // like the next two, it bypasses the proxies
	admin     *amqp.Admin
	records   *jobstore.Store

	t      *testing.T           // outlasts the cases
	plan   atomic.Pointer[plan] // of the current case
	trials sync.Map             // by id, without those that have failed

	longFillers atomic.Int64 // how many have started
}

// node is an instance behind its proxies.
type node struct {
	*magne.Runtime
	database *proxy
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

// check is for the steps that no fault affects.
func check(err error) {
	if err != nil {
		fmt.Printf("%v\n%s", err, debug.Stack()) // the panic cancels the other cases, whose own panics can overtake it
		panic(err)
	}
}

var schemas atomic.Int64

func newSite(t *testing.T, server *testenv.Database, with setup) *site {
	t.Helper()
	ctx := t.Context()
	s := &site{t: t, dialer: amqp.Dialer{URL: startBroker(t, with), Heartbeat: time.Minute}}
	s.admin = must(s.dialer.Admin(ctx))
	t.Cleanup(func() { s.admin.Close(context.Background()) })
	check(s.admin.Session().Apply(ctx, delayqueue.TopologyFor(longestDelay)))
	schema := fmt.Sprint("site", schemas.Add(1))
	db := openDatabase(t, server.URL+"&pool_max_conns=2&search_path="+schema)
	must(db.ExecContext(ctx, "CREATE SCHEMA "+schema))
	s.records = createStore(ctx, db)
	s.startInstance(t, server, schema, with)
	if with.twoInstances {
		s.startInstance(t, server, schema, with)
	}
	s.client = start(t, magne.Options{URL: s.dialer.URL, Logger: slog.New(slog.DiscardHandler)}, plain, queued)
	return s
}

var creating sync.Mutex

// createStore creates the tables of one site at a time. On a busy machine, many at once exceed the store's time limit.
func createStore(ctx context.Context, db *sql.DB) *jobstore.Store {
	creating.Lock()
	defer creating.Unlock()
	return must(jobstore.Open(ctx, db, jobstore.Options{}))
}

// startBroker returns the URL of a new broker or virtual host.
func startBroker(t *testing.T, with setup) string {
	t.Helper()
	if with.rabbitMQ {
		_, address := testenv.SharedNode(t).VirtualHost(t)
		return address
	}
	b := must(embedded.Open(embedded.Options{}))
	t.Cleanup(func() { b.Close() })
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go b.Serve(context.WithoutCancel(t.Context()), listener)
	return "amqp://guest:guest@" + listener.Addr().String() + "/"
}

func openDatabase(t *testing.T, address string) *sql.DB {
	t.Helper()
	db := must(database.Open(address, database.Options{}))
	t.Cleanup(func() { db.Close() })
	return db
}

func start(t *testing.T, o magne.Options, roles ...magne.Role) *magne.Runtime {
	t.Helper()
	r := must(magne.Start(t.Context(), o, roles...))
	t.Cleanup(func() { r.Stop(t.Context()) }) // that context has ended, so Stop waits for no job
	return r
}

func (s *site) startInstance(t *testing.T, server *testenv.Database, schema string, with setup) {
	t.Helper()
	address := must(url.Parse(s.dialer.URL))
	toBroker := newProxy(t, s, "tcp", address.Host, serveAMQP)
	toDatabase := newProxy(t, s, "unix", filepath.Join(server.Dir(), ".s.PGSQL."+server.Port()), servePostgres)
	toBroker.other = toDatabase
	toDatabase.other = toBroker
	address.Host = toBroker.address

	log := slog.New(slog.NewTextHandler(s, &slog.HandlerOptions{Level: slog.LevelWarn})).With("instance", len(s.instances))
	db := openDatabase(t, "postgres://magne@"+toDatabase.address+"/postgres?sslmode=disable&search_path="+schema)
	records := must(jobstore.Open(t.Context(), db, jobstore.Options{Lease: lease, Logger: log}))
	configure := func(o *actors.Options) {
		o.Dialer = amqp.Dialer{URL: address.String(), Heartbeat: time.Minute, Logger: log}
		o.CrashDir = ""
		o.Reconnect = supervisor.Backoff{Initial: 50 * time.Millisecond, Factor: 2, Max: 200 * time.Millisecond}
		if with.spool {
			files := must(spool.Open(spool.Options{Dir: t.TempDir(), Logger: log}))
			t.Cleanup(func() { files.Close() })
			o.Spool = files
		}
		for i := range o.Pools {
			if p := &o.Pools[i]; p.Queue.Name == celeryJob.Queue {
				p.Codec = codec.Celery{}
				p.Store = false
				p.RecordOnly = true
			}
		}
	}
	o := magne.Options{URL: address.String(), Store: (*store.Store)(records), Concurrency: concurrency, Logger: log, Configure: configure}
	s.instances = append(s.instances, &node{start(t, o, s.handlers()...), toDatabase})
}

// Write adds a line of an instance's log to the trace of the current case.
func (s *site) Write(line []byte) (int, error) {
	if p := s.plan.Load(); p != nil {
		_, text, _ := strings.Cut(string(line), " ")
		p.logf("%.300s", strings.TrimSpace(text))
	}
	return len(line), nil
}

// queuesEmpty is the condition that no message is ready in the queues that the instances consume.
func (s *site) queuesEmpty(ctx context.Context, except string) string {
	for _, name := range []string{jobstore.Queue, workQueue, celeryJob.Queue} {
		if counts, err := s.admin.Queue(ctx, name); err != nil || counts.Ready > 0 && name != except {
			return fmt.Sprintf("the queue %s has %d messages (%v)", name, counts.Ready, err)
		}
	}
	return ""
}

// poolsIdle is the condition that the pools are consuming and have no job. It ignores paused pools and Celery's,
// whose jobs keep running during checkpoints.
func (s *site) poolsIdle(except string) string {
	for i, n := range s.instances {
		for _, p := range n.System().Stats() {
			jobs := p.InFlight + p.Orphans + p.Running
			if p.Pool != celeryJob.Queue && p.Pool != except && !p.Suspended && (!p.Consuming || jobs > 0) {
				return fmt.Sprintf("the pool %s of instance %d is %s with %d jobs", p.Pool, i, p.Liveness.State, jobs)
			}
		}
	}
	return ""
}
