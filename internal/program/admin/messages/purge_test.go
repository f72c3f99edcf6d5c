package messages

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// beginReading begins the purge of a queue whose jobs may have records, so that its messages are read.
func (s *scene) beginReading(queue string) *purge {
	r, done := s.newRemoval(s.Context(), nil)
	s.Cleanup(done)
	p := &purge{removal: r, PurgeResult: PurgeResult{Name: queue}, inStore: job.ReportResult{HasRecords: true}}
	s.check(p.begin(s.Context(), true))
	return p
}

func TestAPurgeThatReadsItsQueueLeavesLaterJobs(t *testing.T) {
	inScene(t, func(s *scene) {
		for i := range 100 {
			s.publish(message("work", fmt.Sprint(i)))
		}
		p := s.beginReading("work")
		s.publish(message("work", "without a timestamp"))
		<-time.After(time.Second)
		urgent := message("work", "urgent")
		urgent.Priority = 5
		urgent.Timestamp = time.Now()
		s.publish(urgent)
		s.check(finishPurges(s.Context(), []*purge{p}))
		s.holds("work", "urgent", "without a timestamp")
		if p.Messages != 100 {
			s.Errorf("got %d deleted messages, want 100", p.Messages)
		}
	})
}

func TestAPurgeLeavesLaterJobsIfAnotherClientHasRemovedOldOnes(t *testing.T) {
	inScene(t, func(s *scene) {
		s.publish(message("work", "old"))
		p := s.beginReading("work")
		_, err := s.admin.Purge(s.Context(), "work")
		s.check(err)
		<-time.After(time.Second)
		later := message("work", "later")
		later.Timestamp = time.Now()
		s.publish(later)
		s.check(finishPurges(s.Context(), []*purge{p}))
		s.holds("work", "later")
	})
}

// The first count includes a message that has been delivered before, which the purge takes for a prefetched one.
func TestAPurgeReadsNoFurtherThanItHasMeasured(t *testing.T) {
	inScene(t, func(s *scene) {
		s.publish(message("work", "old"))
		s.holds("work", "old")
		p := s.beginReading("work")
		p.paused = true
		p.consumed = true
		s.check(p.measure(s.Context()))
		s.publish(message("work", "sent while another queue was read"))
		s.check(p.dropReady(s.Context()))
		s.holds("work", "sent while another queue was read")
	})
}

func TestWhichQueuesAPurgeReads(t *testing.T) {
	records := job.ReportResult{HasRecords: true}
	waiting := job.ReportResult{HasRecords: true, HasWaiting: true}
	for _, c := range []struct {
		ready   int
		inStore job.ReportResult
		want    bool
	}{
		{1, job.ReportResult{}, false},
		{0, waiting, false},
		{alwaysRead, records, true},
		{alwaysRead + 1, records, false},
		{alwaysRead + 1, waiting, true},
		{alwaysRead + 1, job.ReportResult{HasRecords: true, HasWaiting: true, NoContinuations: true}, false},
	} {
		if got := needsReading(c.ready, c.inStore); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestAPurgeOfSeveralQueuesBeginsWithAllAtOnce(t *testing.T) {
	inScene(t, func(s *scene) {
		deferred := message("work", "deferred") // it makes the purge of the first queue take a second pass
		deferred.Headers[delayqueue.HeaderCopies] = int64(1)
		deferred.Headers[delayqueue.HeaderDeferred] = int64(1)
		s.check(new(delayqueue.Declarer).Declare(s.Context(), s.session, "work", time.Minute))
		delayqueue.Postpone(deferred, "work", time.Now().Add(time.Minute), time.Now())
		s.publish(deferred)
		s.publish(message("other", "old"))
		time.AfterFunc(betweenPasses/2, func() {
			s.publish(message("work", "new"))
			s.publish(message("other", "new"))
		})
		results, err := s.Purge(s.Context(), []string{"work", "other", "work", "missing", "dead"}, func(string) bool { return true })
		if want := "[{work 0 1} {other 1 0}]"; fmt.Sprint(results) != want || !errors.Is(err, amqp.ErrNoQueue) {
			s.Errorf("got %v, %v, want %s and an error for the missing queue", results, err, want)
		}
		s.holds("work", "new")
		s.holds("other", "new")
	})
}

// fakeStore answers the requests of commands.
type fakeStore struct {
	failsWrites atomic.Bool
	reported    atomic.Int64
	emptied     atomic.Pointer[jobrecord.Emptied]
}

func (s *scene) startStore(stall time.Duration) *fakeStore {
	f := new(fakeStore)
	s.serve(jobstore.Queue, stall, func(d *broker.Delivery) object {
		var body struct{ Kwargs job.Report }
		_ = json.Unmarshal(d.Body, &body)
		if d.Type == jobstore.TaskCancel && f.failsWrites.Load() {
			return object{"v": 1, "state": job.Failed, "error": job.Failure{Kind: jobstore.KindUnavailable, Message: `store: read job "-": it is locked`}}
		}
		f.reported.Add(int64(len(body.Kwargs.Purged) + len(body.Kwargs.Deleted)))
		f.emptied.Store(body.Kwargs.Emptied)
		return object{"v": 1, "state": job.Done, "result": object{"now": time.Now(), "has_backlog": false, "has_records": true, "has_waiting": true}}
	})
	return f
}

func (s *scene) purgeWork() (deleted int, err error) {
	results, err := s.Purge(s.Context(), []string{"work"}, func(string) bool { return false })
	for _, r := range results {
		deleted += r.Messages
	}
	return deleted, err
}

func (s *scene) cancelAll() (int, error) {
	out, err := s.Cancel(s.Context(), &DelayedFilter{}, false)
	return *out.Cancelled, err
}

func (s *scene) expect(command func(*scene) (int, error), deleted, status int) {
	s.Helper()
	if got, err := command(s); got != deleted || exit.Status(err) != status {
		s.Errorf("got %d deleted jobs and %v, want %d and the status %d", got, err, deleted, status)
	}
}

func TestMessagesAndRecordsEndTogether(t *testing.T) {
	for name, command := range map[string]func(*scene) (int, error){"purge": (*scene).purgeWork, "cancel": (*scene).cancelAll} {
		run := func(condition string, test func(*scene)) {
			t.Run(name+"/"+condition, func(t *testing.T) {
				inScene(t, func(s *scene) {
					s.publish(message("work", "queued"))
					s.delay("delayed", time.Hour)
					test(s)
				})
			})
		}
		run("busy", func(s *scene) {
			s.startStore(busy)
			s.expect(command, 1, exit.CodeOK)
		})
		run("frozen", func(s *scene) {
			s.startStore(frozen)
			defer s.took(time.Now(), storeTimeout)
			s.expect(command, 0, exit.CodeTemporary)
		})
		run("frozen, but the pool keeps no records", func(s *scene) {
			s.startStore(frozen)
			s.opts.KeepsRecords = map[string]bool{"work": false}
			s.expect(command, 1, exit.CodeTemporary)
		})
		run("locked", func(s *scene) {
			f := s.startStore(0)
			f.failsWrites.Store(true)
			s.expect(command, 0, exit.CodeTemporary)
			f.failsWrites.Store(false)
			s.expect(command, 1, exit.CodeOK)
			if got := f.reported.Load(); got != 1 {
				s.Errorf("got %d reported jobs, want 1", got)
			}
		})
		run("stopped", func(s *scene) {
			s.check(s.session.Declare(s.Context(), broker.Queue{Name: jobstore.Queue, Durable: true}))
			defer s.took(time.Now(), 0)
			s.expect(command, 1, exit.CodeError)
			s.opts.WithoutStore = true
			s.expect(command, 0, exit.CodeOK)
			if name == "purge" {
				s.opts.WithoutStore = false
				s.opts.KeepsRecords = map[string]bool{"work": false}
				s.expect(command, 0, exit.CodeOK)
			}
		})
	}
}

func TestAPurgeIsCertainOnlyIfNoConsumerKeepsJobs(t *testing.T) {
	inScene(t, func(s *scene) {
		f := s.startStore(0)
		for _, certain := range []bool{true, false} {
			s.expect((*scene).purgeWork, 0, exit.CodeOK)
			if e := f.emptied.Load(); e == nil || e.Certain.IsZero() == certain {
				s.Errorf("got %+v, want a report that is certain: %v", e, certain)
			}
			_, err := s.session.Consume(s.Context(), broker.Source{Queue: broker.Queue{Name: "work", Declare: broker.DeclarePassive}, Credit: 1})
			s.check(err)
		}
		fakeMember{stall: frozen}.join(s)
		s.expect((*scene).purgeWork, 0, exit.CodeTemporary)
		s.expect((*scene).cancelAll, 0, exit.CodeTemporary)
	})
}

func TestDeletingAQueueAgainEndsItsRecords(t *testing.T) {
	inScene(t, func(s *scene) {
		f := s.startStore(0)
		if _, err := s.Delete(s.Context(), []string{"deleted"}, false, false); err != nil || f.emptied.Load() == nil {
			s.Errorf("got %v and the report %v, want a report", err, f.emptied.Load())
		}
	})
}

func TestAnErrorOfTheStoreHasNoPlaceholderID(t *testing.T) {
	inScene(t, func(s *scene) {
		s.startStore(0).failsWrites.Store(true)
		s.delay("a", time.Hour)
		if _, err := s.cancelAll(); !strings.Contains(fmt.Sprint(err), "store: it is locked") {
			s.Errorf("got %v, want the store's error without an id", err)
		}
	})
}

func TestAPurgeAdvisesPausingOnlyIfThatHelps(t *testing.T) {
	for want, p := range map[string]*purge{
		"pause the pool":            {PurgeResult: PurgeResult{Name: "work", Messages: 1}},
		"that are running":          {PurgeResult: PurgeResult{Name: "work", Messages: 1}, paused: true},
		"Another client is reading": {PurgeResult: PurgeResult{Name: amqp.DeadQueue("work")}},
	} {
		if got := p.heldWarning(); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q in it", got, want)
		}
	}
}
