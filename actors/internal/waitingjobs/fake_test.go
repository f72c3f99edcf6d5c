package waitingjobs

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/supervisor"
)

// state is what a test can set and read.
type state struct {
	due       map[jobrecord.DueGroup][]jobstore.DueJob
	dueSince  time.Time
	woken     map[string]jobrecord.Woken
	backlogs  map[string]map[string]int64
	waiting   map[string]jobrecord.Waiting
	countErr  error
	published []string         // the message ids that the broker has confirmed
	refusals  map[string]error // by queue
	consumers int
	offline   error
	draining  bool
	unusable  bool
	pools     []string // the queues of the instance's pools
}

// fake is the store, the broker and the instance.
type fake struct {
	t       *testing.T
	resumer *Resumer

	mu sync.Mutex
	state
}

func (f *fake) with(change func(*state)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(&f.state)
}

func read[T any](f *fake, get func(*state) T) (value T) {
	f.with(func(s *state) { value = get(s) })
	return value
}

func (f *fake) ID() string                                     { return "store" }
func (f *fake) UntilPoll(interval time.Duration) time.Duration { return interval }
func (f *fake) CountSuspended(context.Context) error           { return nil }
func (f *fake) SuspendedChanged() <-chan struct{}              { return nil }

func (f *fake) DueGroups(context.Context) (groups []jobrecord.DueGroup, err error) {
	f.with(func(s *state) {
		for g, jobs := range s.due {
			if len(jobs) > 0 && g.Kind != jobrecord.KindBacklog {
				groups = append(groups, g)
			}
		}
	})
	return groups, nil
}

// ResumeGroup takes a second, instead of reserving the jobs as the store does.
func (f *fake) ResumeGroup(_ context.Context, g jobrecord.DueGroup, publish func([]jobstore.DueJob) []jobstore.DueJob) (int, error) {
	due := read(f, func(s *state) []jobstore.DueJob { return slices.Clone(s.due[g]) })
	for _, confirmed := range publish(due) {
		f.with(func(s *state) {
			s.due[g] = slices.DeleteFunc(s.due[g], func(j jobstore.DueJob) bool { return j.ID == confirmed.ID })
		})
	}
	<-time.After(time.Second)
	return len(due), nil
}

func (f *fake) Suspended() map[string]jobstore.SuspendedJobs {
	counts := map[string]jobstore.SuspendedJobs{}
	f.with(func(s *state) {
		for g, jobs := range s.due {
			if len(jobs) > 0 && g.Kind != jobrecord.KindBacklog {
				counts[g.Queue] = jobstore.SuspendedJobs{Sleep: int64(len(jobs)), Oldest: s.dueSince, Overdue: time.Since(s.dueSince)}
			}
		}
	})
	return counts
}

func (f *fake) Woken(context.Context) (map[string]jobrecord.Woken, error) {
	return read(f, func(s *state) map[string]jobrecord.Woken { return maps.Clone(s.woken) }), nil
}

func (f *fake) CountBacklogs(context.Context) (map[string]map[string]int64, error) {
	all := map[string]map[string]int64{}
	f.with(func(s *state) {
		for queue, counts := range s.backlogs {
			all[queue] = maps.Clone(counts)
		}
	})
	return all, nil
}

func (f *fake) CountWaiting(context.Context, *jobrecord.CountCursor) (counts map[string]jobrecord.Waiting, err error) {
	f.with(func(s *state) {
		counts = maps.Clone(s.waiting)
		err = s.countErr
	})
	return counts, err
}

func (f *fake) Accepts() error { return read(f, func(s *state) error { return s.offline }) }

func (f *fake) Publish(_ context.Context, all []*broker.Publication, done func([]error)) {
	errs := make([]error, len(all))
	f.with(func(s *state) {
		for i, p := range all {
			if errs[i] = s.refusals[p.RoutingKey]; errs[i] == nil {
				s.published = append(s.published, p.MessageID)
			}
		}
	})
	done(errs)
}

type countingSession struct {
	broker.Session
	fake *fake
}

func (c countingSession) QueueCounts(context.Context, string) (ready, consumers int, err error) {
	return 0, read(c.fake, func(s *state) int { return s.consumers }), nil
}

func (f *fake) Session() broker.Session { return countingSession{fake: f} }
func (f *fake) Resumes() bool           { return read(f, func(s *state) bool { return !s.draining }) }

func (f *fake) StoreUsable() bool { return read(f, func(s *state) bool { return !s.unusable }) }

func (f *fake) HasPool(queue string) bool {
	return read(f, func(s *state) bool { return slices.Contains(s.pools, queue) })
}

func (f *fake) ReadsBacklog(queue string) bool        { return f.HasPool(queue) }
func (f *fake) PoolsVersion() any                     { return read(f, func(s *state) int { return len(s.pools) }) }
func (f *fake) LogWarnings(_, _ []supervisor.Warning) {}
func (f *fake) Go(work func(), _ func(error))         { go work() }

// withFake runs a test in a synctest bubble, with a Resumer and a pool for the queue "work".
func withFake(t *testing.T, test func(*fake)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fake{t: t, state: state{due: map[jobrecord.DueGroup][]jobstore.DueJob{}, dueSince: time.Now(), pools: []string{"work"}}}
		f.resumer = NewResumer(f, f, f)
		f.start(f.resumer.Resume)
		f.start(f.resumer.Watch)
		synctest.Wait() // the first polls are over
		test(f)
	})
}

// start runs a loop until the test ends.
func (f *fake) start(loop func(context.Context)) {
	var running sync.WaitGroup
	running.Go(func() { loop(f.t.Context()) })
	f.t.Cleanup(running.Wait)
}

// add makes a job due.
func (f *fake) add(kind, queue, id string) {
	d := new(broker.Delivery)
	d.MessageID = id
	d.Headers = map[string]any{"name": "value"}
	message, err := dlq.Encode(d)
	if err != nil {
		f.t.Fatal(err)
	}
	f.addMessage(kind, queue, id, message)
}

func (f *fake) addMessage(kind, queue, id string, message []byte) {
	g := jobrecord.DueGroup{Queue: queue, Kind: kind}
	f.with(func(s *state) { s.due[g] = append(s.due[g], jobstore.DueJob{ID: id, Queue: queue, Message: message}) })
}

func (f *fake) wantPublished(after time.Duration, want string) {
	f.t.Helper()
	<-time.After(after)
	if got := read(f, func(s *state) string { return strings.Join(s.published, " ") }); got != want {
		f.t.Errorf("got the published jobs %q, want %q", got, want)
	}
}

// wantWarning checks that there is one warning, whose cause contains want, or none if want is empty.
func (f *fake) wantWarning(after time.Duration, want string) {
	f.t.Helper()
	<-time.After(after)
	all := slices.Concat(f.resumer.Warnings(), f.resumer.BacklogWarnings())
	if want == "" && len(all) > 0 {
		f.t.Errorf("got the warnings %v, want none", all)
	}
	if want != "" && (len(all) != 1 || !strings.Contains(all[0].Cause, want)) {
		f.t.Errorf("got the warnings %v, want one with %q", all, want)
	}
}
