package probe_test

import (
	"bytes"
	"context"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/program/probe"
	"github.com/magne-actors/magne-actors/internal/warning"
)

// fixture is an embedded broker with a running probe, on the clock of a synctest bubble.
type fixture struct {
	*testing.T
	*probe.Probe
	broker *embedded.Broker
	faults embedded.Faults

	waiting, offline atomic.Bool  // what the instance tells the probe
	published        atomic.Int64 // by the probe
}

// countingConn counts the basic.publish methods that are written to it.
type countingConn struct {
	net.Conn
	n *atomic.Int64
}

func (c countingConn) Write(b []byte) (int, error) {
	c.n.Add(int64(bytes.Count(b, []byte{0, 60, 0, 40, 0, 0})))
	return c.Conn.Write(b)
}

func withProbe(t *testing.T, test func(*fixture)) { withInterval(t, 0, test) }

func withInterval(t *testing.T, interval time.Duration, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{T: t}
		var err error
		if f.broker, err = embedded.Open(embedded.Options{Faults: &f.faults}); err != nil {
			t.Fatal(err)
		}
		defer f.broker.Close()
		dialer := amqp.Local(f.broker.Dial)
		dial := dialer.NetDial
		dialer.NetDial = func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := dial(ctx, network, address)
			return countingConn{c, &f.published}, err
		}
		f.Probe = probe.New(probe.Options{Dialer: dialer, Interval: interval, Waiting: f.waiting.Load, Offline: f.offline.Load})
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- f.Probe.Run(ctx) }()
		defer func() { stop(); <-done }()
		test(f)
	})
}

// admin calls do with a new connection.
func (f *fixture) admin(do func(*amqp.Admin, broker.Session) error) {
	f.Helper()
	a, err := amqp.Local(f.broker.Dial).Admin(f.Context())
	if err != nil {
		f.Fatal(err)
	}
	s := a.Session()
	defer s.Close(f.Context())
	if err := do(a, s); err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) apply(t broker.Topology) {
	f.Helper()
	f.admin(func(_ *amqp.Admin, s broker.Session) error { return s.Apply(f.Context(), t) })
}

func (f *fixture) warnings() (kinds []string) {
	r := f.Result()
	if r.PublishingFails(time.Time{}) {
		kinds = append(kinds, r.PublishWarning().Kind)
	}
	for _, w := range r.DelayWarnings() {
		kinds = append(kinds, w.Kind)
	}
	return kinds
}

// after checks the warnings after d.
func (f *fixture) after(d time.Duration, want ...string) {
	f.Helper()
	<-time.After(d)
	if got := f.warnings(); !slices.Equal(got, want) {
		f.Fatalf("after %v: got the warnings %v, want %v: %+v", d, got, want, f.Result())
	}
}

// quiet checks each second for d that there is no warning.
func (f *fixture) quiet(d time.Duration) {
	f.Helper()
	for range d / time.Second {
		f.after(time.Second)
	}
}

func (f *fixture) messages() (queues, messages int) {
	for _, q := range f.broker.Status().Queues {
		queues, messages = queues+1, messages+q.Ready
	}
	return queues, messages
}

func TestCreatesNothingWithoutDelays(t *testing.T) {
	withProbe(t, func(f *fixture) {
		f.quiet(11 * time.Minute)
		if queues, _ := f.messages(); queues != 0 || !f.Result().Confirmed {
			f.Errorf("got %d queues and %+v, want no queue and a confirmed publish", queues, f.Result())
		}
	})
}

func TestBlockedPublishers(t *testing.T) {
	withProbe(t, func(f *fixture) {
		f.after(9 * time.Second)
		unblock := f.faults.BlockPublishers("low on disk")
		f.quiet(3 * time.Second) // a short block
		unblock()
		f.quiet(time.Minute)

		unblock = f.faults.BlockPublishers("low on disk")
		f.after(22*time.Second, warning.PublishingFailing)
		f.after(10*time.Minute, warning.PublishingFailing)
		if r := f.Result(); !r.Blocked || r.PublishError != "low on disk" {
			f.Errorf("got %+v, want the broker's reason", r)
		}
		unblock()
		f.after(6 * time.Second)
	})
}

func TestNoConfirms(t *testing.T) {
	withProbe(t, func(f *fixture) {
		f.faults.DelayConfirms(time.Minute)
		f.after(40*time.Second, warning.PublishingFailing)
		if r := f.Result(); r.PublishingFails(time.Now()) {
			f.Error("got a warning for failures from before the pools had connected")
		}
		f.faults.DelayConfirms(0)
		f.after(20 * time.Second)
	})
}

func TestHealthyDelayQueues(t *testing.T) {
	withProbe(t, func(f *fixture) {
		f.apply(delayqueue.Topology())
		f.apply(broker.Topology{Queues: []broker.Queue{{Name: "work"}}, Bindings: delayqueue.Exit("work").Bindings})
		delay := func(d time.Duration) {
			f.admin(func(_ *amqp.Admin, s broker.Session) error {
				p := new(broker.Publication)
				delayqueue.Postpone(p, "work", time.Now().Add(d), time.Now())
				return broker.PublishAndWait(f.Context(), s, p)
			})
		}
		delay(24 * time.Hour)
		for i := range 30 {
			delay(30 * time.Second)
			delay(8 * time.Minute)
			f.quiet(9 * time.Second)
			if i%10 == 9 {
				f.faults.DropConnections()
			}
		}
		f.quiet(10 * time.Minute)
		<-time.After(time.Second / 2) // not in the middle of a round
		if _, n := f.messages(); n != 61 || !f.Result().DelaysTested {
			f.Errorf("got %d messages and %+v, want only the 61 jobs, and tested delay queues", n, f.Result())
		}
	})
}

func TestPartlyDeclaredDelayQueues(t *testing.T) {
	withProbe(t, func(f *fixture) {
		part := delayqueue.Topology()
		part.Queues, part.Bindings = part.Queues[:100], nil
		f.apply(part)
		f.quiet(25 * time.Second) // they may still be being declared
		f.after(10*time.Second, warning.DelaysMissing)
		if r := probe.Once(f.Context(), amqp.Local(f.broker.Dial)); len(r.Missing) != 105 {
			f.Errorf("Once: got %+v, want 105 queues that are missing or not bound", r)
		}
		f.after(time.Hour, warning.DelaysMissing)
		f.apply(delayqueue.Topology())
		f.after(25 * time.Second)
	})
}

func TestDeletedDelayQueue(t *testing.T) {
	withProbe(t, func(f *fixture) {
		f.apply(delayqueue.Topology())
		f.quiet(time.Minute)
		name := delayqueue.DelayQueue(6, 3)
		f.admin(func(a *amqp.Admin, _ broker.Session) error {
			_, err := a.Delete(f.Context(), name, false, false)
			return err
		})
		f.after(330*time.Second, warning.DelaysMissing)
		if got := f.Result().Missing; !slices.Equal(got, []string{name}) {
			f.Errorf("got %v, want %v", got, name)
		}
	})
}

func TestMessagesDoNotComeBack(t *testing.T) {
	withProbe(t, func(f *fixture) {
		broken := delayqueue.Topology()
		broken.Bindings = slices.DeleteFunc(broken.Bindings, func(b broker.Binding) bool {
			return b.Exchange == delayqueue.DelayExchange(2) && b.ToExchange != ""
		})
		f.apply(broken)
		f.after(35*time.Second, warning.DelaysLate)
		if r := f.Result(); len(r.Late) != 15 || r.Late[0] != delayqueue.DelayQueue(3, 1) || !r.OthersWork {
			f.Errorf("got %+v, want the 15 queues of level 3", r)
		}
		if r := probe.Once(f.Context(), amqp.Local(f.broker.Dial)); len(r.Late) != 15 {
			f.Errorf("Once: got %+v, want 15 late queues", r)
		}
		f.faults.DropConnections()
		f.after(time.Hour, warning.DelaysLate)
		f.apply(delayqueue.Topology())
		f.after(6 * time.Minute)
	})
}

func TestFewMessagesWhileNothingWaits(t *testing.T) {
	withInterval(t, time.Minute, func(f *fixture) {
		f.apply(delayqueue.Topology())
		perHour := func() int64 {
			f.after(5 * time.Minute)
			before := f.published.Load()
			f.after(time.Hour)
			return f.published.Load() - before
		}
		if got := perHour(); got != 3*60 {
			f.Errorf("got %d messages in an idle hour, want 180", got)
		}
		f.waiting.Store(true)
		if got := perHour(); got < 40*60 || got > 48*60 {
			f.Errorf("got %d messages in an hour with waiting retries, want 40 to 48 a minute", got)
		}
	})
}

func TestIdleProbeFindsFaults(t *testing.T) {
	withInterval(t, time.Minute, func(f *fixture) {
		f.quiet(10 * time.Minute)
		unblock := f.faults.BlockPublishers("low on disk")
		f.after(80*time.Second, warning.PublishingFailing)
		unblock()
		f.after(6 * time.Second)

		f.apply(delayqueue.TopologyFor(time.Second))
		f.quiet(10 * time.Minute)
		longer := delayqueue.TopologyFor(10 * time.Second)
		longer.Bindings = longer.Bindings[:len(longer.Bindings)-1]
		f.apply(longer)
		f.quiet(10 * time.Minute) // no path uses the missing binding yet
		if got := f.Result().Levels; got != 2 {
			f.Errorf("got %d levels, want 2", got)
		}
		longest := delayqueue.TopologyFor(time.Minute)
		longest.Bindings = slices.DeleteFunc(longest.Bindings, func(b broker.Binding) bool { return b.ToExchange != "" })
		f.apply(longest)
		f.after(6*time.Minute, warning.DelaysLate)
	})
}

func TestNoConnectionWhileTheInstanceHasNone(t *testing.T) {
	withProbe(t, func(f *fixture) {
		f.after(15 * time.Second)
		f.offline.Store(true)
		f.after(10 * time.Second)
		if got := f.broker.Status().Connections; len(got) != 0 {
			f.Errorf("got the connections %v, want none", got)
		}
	})
}
