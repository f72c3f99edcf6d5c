package actors

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

// orderTakes is how long each job takes. It outlasts the rig's shutdown, and the time until later jobs are stored.
const orderTakes = 5 * time.Second

// orderLease outlasts the permits of a killed instance, which would otherwise hide that a later job may start.
const orderLease = 35 * time.Second

// orderRig has one instance at a time, which a test can disconnect or kill.
type orderRig struct {
	*backlogRig
	changes  []func(*Options)
	crashDir string

	stop       func()
	disconnect func()
	kill       func()
}

func withOrderedKeys(t *testing.T, per string, test func(*orderRig)) {
	crashDir := t.TempDir()
	withBacklog(t, task.Policy{MaxRunning: 1, Per: per}, orderTakes, func(r *backlogRig) {
		test(&orderRig{backlogRig: r, crashDir: filepath.Join(crashDir, "log")})
	})
}

// connections are those of one instance.
type connections struct {
	mu   sync.Mutex
	open []net.Conn
	dead bool
}

func (c *connections) through(d amqp.Dialer) amqp.Dialer {
	return amqp.Local(func(ctx context.Context) (net.Conn, error) {
		conn, err := d.NetDial(ctx, "", "")
		if err != nil {
			return nil, err
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.dead {
			return nil, errors.Join(net.ErrClosed, conn.Close())
		}
		c.open = append(c.open, conn)
		return conn, nil
	})
}

func (c *connections) close(forGood bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dead = forGood
	for _, conn := range c.open {
		conn.Close()
	}
}

// boot starts an instance. A killed one has lost the broker and the store, and its successor has a copy of its
// crash log.
func (r *orderRig) boot() {
	db, err := database.Open(r.url, database.Options{})
	r.check(err)
	r.t.Cleanup(func() { db.Close() })
	records, err := store.Open(r.t.Context(), db, store.Options{Lease: orderLease})
	r.check(err)
	own := new(connections)
	stop := r.start(slices.Insert(slices.Clone(r.changes), 0, func(o *Options) {
		o.Store = records
		o.Dialer = own.through(r.dialer.(amqp.Dialer))
		o.CrashDir = r.crashDir
	})...)
	r.stop = stop
	r.disconnect = func() { own.close(false) }
	r.kill = func() {
		own.close(true)
		db.Close()
		r.check(os.CopyFS(r.crashDir+"+", os.DirFS(r.crashDir)))
		r.crashDir += "+"
		go stop()
		synctest.Wait() // otherwise the broker can deliver a new job before it has requeued those of the killed instance
	}
}

// started returns the numbers of the jobs that have started, as one digit each.
func (r *orderRig) started() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var digits strings.Builder
	for _, run := range r.ran {
		if rest, ok := strings.CutPrefix(run, `["a","00`); ok {
			digits.WriteByte(rest[0])
		}
	}
	return digits.String()
}

func (r *orderRig) awaitStarts(n int) {
	r.t.Helper()
	enough := func() bool { return len(r.started()) >= n }
	for deadline := time.Now().Add(3 * time.Minute); !holdsWhenIdle(enough); wait(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			r.t.Fatalf("got the starts %s, want %d starts", r.started(), n)
		}
	}
}

func (r *orderRig) wantStarts(want string) {
	r.t.Helper()
	r.awaitStarts(len(want))
	wait(orderTakes + 3*time.Second)
	if got := r.started(); got != want {
		r.t.Fatalf("got the starts %s, want %s", got, want)
	}
	r.wantStored(0)
}

func (r *orderRig) restart() {
	r.stop()
	r.boot()
}

func (r *orderRig) crash() {
	r.kill()
	r.boot()
}

var waysToInterrupt = map[string]func(*orderRig){
	"a graceful shutdown": (*orderRig).restart,
	"a kill":              (*orderRig).crash,
	"a kill during a graceful shutdown": func(r *orderRig) {
		go r.stop()
		wait(500 * time.Millisecond)
		r.crash()
	},
	"a pause and a kill": func(r *orderRig) {
		r.check(r.system.Pause(r.t.Context(), "work"))
		wait(500 * time.Millisecond)
		r.crash()
	},
	"a lost connection and a shutdown": func(r *orderRig) {
		r.disconnect()
		wait(500 * time.Millisecond)
		r.restart()
	},
	"a reload": func(r *orderRig) {
		p := r.system.pools.all()[0].Pool
		p.Slots++
		r.check(r.system.ReplacePool(r.t.Context(), p))
	},
}

func TestInterruptedJobRunsAgainBeforeTheLaterJobsOfItsKey(t *testing.T) {
	for name, interrupt := range waysToInterrupt {
		for _, c := range []struct {
			name, per string
			after     time.Duration
			queue     string
			want      string
		}{
			{"the later jobs are prefetched", "", 200 * time.Millisecond, "quorum", "00123"},
			{"the later jobs are prefetched from a classic queue", "arg:0", 200 * time.Millisecond, "classic", "00123"},
			{"the later jobs are stored", "arg:0", 2 * time.Second, "quorum", "00123"},
			{"the job has come from the store", "", orderTakes + time.Second, "classic", "01123"},
		} {
			t.Run(name+"/"+c.name, func(t *testing.T) {
				if name != "a graceful shutdown" && name != "a kill" {
					testenv.Slow(t)
				}
				t.Parallel()
				withOrderedKeys(t, c.per, func(r *orderRig) {
					if c.queue == "classic" {
						r.changes = append(r.changes, func(o *Options) { o.Pools[0].Queue.Args = nil })
					}
					r.boot()
					r.put("a", 0, 2)
					r.awaitStarts(1)
					wait(c.after)
					interrupt(r)
					r.put("a", 3, 3)
					r.wantStarts(c.want)
				})
			})
		}
	}
}

func TestJobWithoutAnIDKeepsItsPlaceAndRunsNoMoreOften(t *testing.T) {
	withOrderedKeys(t, "", func(r *orderRig) {
		r.boot()
		r.put("a", 0, 2, withoutID)
		wait(2 * time.Second)
		r.crash()
		r.wantStarts("0012")
	})
}

func TestOrderedJobThatIsNotInterruptedRunsOnce(t *testing.T) {
	for name, disturb := range map[string]func(*orderRig){
		"a lost connection": func(r *orderRig) { r.disconnect() },
		"a pause": func(r *orderRig) {
			r.check(r.system.Pause(r.t.Context(), "work"))
			wait(time.Second)
			r.check(r.system.Resume(r.t.Context(), "work"))
		},
	} {
		for _, after := range []time.Duration{200 * time.Millisecond, 2 * time.Second} {
			t.Run(fmt.Sprint(name, " after ", after), func(t *testing.T) {
				withOrderedKeys(t, "", func(r *orderRig) {
					r.boot()
					r.put("a", 0, 2)
					r.awaitStarts(1)
					wait(after)
					disturb(r)
					r.wantStarts("012")
					if s := r.system.Stats()[0]; s.Acked != 3 || s.InFlight != 0 {
						t.Errorf("got %d acked jobs and %d in flight, want 3 and 0", s.Acked, s.InFlight)
					}
				})
			})
		}
	}
}

func TestOrderedJobWhosePublicationMayBeLostRunsAgainFirst(t *testing.T) {
	for _, after := range []time.Duration{200 * time.Millisecond, 2 * time.Second} {
		withOrderedKeys(t, "", func(r *orderRig) {
			r.err = unconfirmedError{}
			r.boot()
			r.put("a", 0, 2)
			r.awaitStarts(1)
			wait(after)
			r.disconnect()
			r.wantStarts("0012")
		})
	}
}

func TestOrderedJobRunsOnceIfItsMessageCannotBeStored(t *testing.T) {
	withOrderedKeys(t, "", func(r *orderRig) {
		r.boot()
		r.exec("CREATE TRIGGER broken BEFORE INSERT ON magne_suspended BEGIN SELECT RAISE(FAIL, 'damaged'); END")
		r.put("a", 0, 2)
		wait(3 * time.Second)
		r.exec("DROP TRIGGER broken")
		r.wantStarts("012")
	})
}

func TestLaterJobWaitsUntilTheRouterHasSeenTheEndOfTheCurrentOne(t *testing.T) {
	withOrderedKeys(t, "", func(r *orderRig) {
		r.boot()
		r.put("a", 0, 1)
		r.awaitStarts(1)
		gate := r.system.pools.all()[0].policies.current.Load().throttles["call"].gate
		gate.Leave("") // as the worker does before it tells the router
		r.runsAfter(2*time.Second, 1)
		gate.Enter("", 1)
		r.wantStarts("01")
	})
}

func TestRunningOrderedJobIsStoredOnlyWhenItsOrderIsAtRisk(t *testing.T) {
	withOrderedKeys(t, "arg:0", func(r *orderRig) {
		r.boot()
		r.put("a", 0, 0)
		wait(3 * time.Second)
		r.wantStored(0)
		// RabbitMQ's quorum queues would redeliver it after the later jobs that a pause has returned.
		r.check(r.system.Pause(r.t.Context(), "work"))
		wait(100 * time.Millisecond)
		r.wantStored(1)
	})
}

// The suspects start one after the other, and other jobs may run meanwhile.
func TestSuspectOfACrashKeepsItsPlace(t *testing.T) {
	keys := []string{"a", "b", "c", "d"}
	withOrderedKeys(t, "arg:0", func(r *orderRig) {
		r.changes = append(r.changes, func(o *Options) { o.Pools[0].Slots = len(keys) })
		r.boot()
		for _, key := range keys {
			r.put(key, 0, 1)
		}
		for n := 1; n <= 1+poisonAfter; n++ {
			r.awaitStarts(n)
			wait(4 * time.Second) // until all have started
			r.crash()
		}
		ran := r.runsAfter(orderLease+5*orderTakes, 5*len(keys))
		for _, key := range keys {
			ofKey := slices.DeleteFunc(slices.Clone(ran), func(run string) bool { return run[2:3] != key })
			if last := ofKey[len(ofKey)-1]; !strings.Contains(last, "001") {
				t.Errorf("got %v, want the later job to start last", ofKey)
			}
		}
		if n := r.system.Stats()[0].Quarantined; n != int64(len(keys)) {
			t.Errorf("got %d suspects, want %d", n, len(keys))
		}
	})
}

// Without a crash log, each redelivery of a marked suspect replaces its message with one that has a lower mark.
func TestMarkedSuspectKeepsItsPlace(t *testing.T) {
	withOrderedKeys(t, "", func(r *orderRig) {
		r.changes = append(r.changes, func(o *Options) { o.CrashDir = "" })
		r.check(os.Mkdir(r.crashDir, 0o700))
		r.boot()
		r.put("a", 0, 0, func(p *broker.Publication) { p.Headers = map[string]any{broker.HeaderSuspect: int64(4)} })
		r.awaitStarts(1)
		r.put("a", 1, 2)
		wait(2 * time.Second)
		r.crash()
		r.wantStarts("0012")
	})
}

func TestFailedJobDoesNotHoldUpItsKey(t *testing.T) {
	withOrderedKeys(t, "", func(r *orderRig) {
		r.changes = append(r.changes, func(o *Options) { o.Pools[0].Retry.Backoff = supervisor.Backoff{Initial: time.Hour, Max: time.Hour} })
		r.boot()
		r.put("failing", 0, 0)
		r.put("failing", 0, 0) // a duplicate, which waits for the retry
		wait(time.Second)
		r.put("failing", 0, 0)
		r.put("a", 1, 2)
		r.wantStarts("12")
	})
}
