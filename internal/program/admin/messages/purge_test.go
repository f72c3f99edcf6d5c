package messages

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/job"
)

// beginReading begins the purge of a queue whose jobs may have records, so that its messages are read.
func (s *scene) beginReading(queue string) *purge {
	r := &removal{Client: s.Client, records: new(records), instances: &instances{dialer: s.opts.Dialer}}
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
		defer p.close(s.Context(), nil)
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
		defer p.close(s.Context(), nil)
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
		defer p.close(s.Context(), nil)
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
	unlimited := job.ReportResult{HasRecords: true, HasWaiting: true, Unlimited: true}
	for _, c := range []struct {
		ready    int
		consumed bool
		inStore  job.ReportResult
		want     bool
	}{
		{1, false, job.ReportResult{}, false},
		{alwaysRead, true, records, true},
		{alwaysRead + 1, false, records, false},
		{alwaysRead + 1, false, waiting, true},
		{alwaysRead + 1, true, waiting, true},
		{alwaysRead + 1, false, unlimited, true},
		{alwaysRead + 1, true, unlimited, false},
	} {
		if got := needsReading(c.ready, c.consumed, c.inStore); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestTheBrokerDeletesUnreadMessagesOnlyIfNoneIsNew(t *testing.T) {
	inScene(t, func(s *scene) {
		timedOut := errors.New("timed out")
		s.publish(message("work", "old"))
		s.publish(message("other", "old"))
		busy := s.beginReading("work")
		defer busy.close(s.Context(), nil)
		quiet := s.beginReading("other")
		defer quiet.close(s.Context(), nil)
		s.publish(message("work", "new"))
		if err := busy.dropRest(s.Context(), timedOut); !errors.Is(err, timedOut) {
			s.Errorf("got %v, want an error with its cause", err)
		}
		s.check(quiet.dropRest(s.Context(), timedOut))
		s.holds("work", "old", "new")
		s.holds("other")
	})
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
