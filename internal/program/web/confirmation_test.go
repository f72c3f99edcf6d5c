package web

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/browser"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/supervisor"
)

// changingShop notes the ids of the jobs that the actions select.
type changingShop struct {
	*shop
	changed []string
}

func newChangingShop() *changingShop {
	s := &changingShop{shop: newShop()}
	s.Options.Messages = s
	s.Options.CancelAll = func(_ context.Context, ids []string) (int, error) {
		s.changed = ids
		return len(ids), nil
	}
	return s
}

func (s *changingShop) wants(t *testing.T, ids ...string) {
	t.Helper()
	if !slices.Equal(s.changed, ids) {
		t.Errorf("got changes to %.300q, want %.300q", s.changed, ids)
	}
	s.changed = nil
}

func (s *changingShop) Replay(_ context.Context, _ messages.DeadQueue, which messages.Selection, _ bool) (messages.ReplayResult, error) {
	s.changed = append(s.changed, which.IDs...)
	return messages.ReplayResult{Replayed: len(which.IDs)}, nil
}

func (s *changingShop) Drop(ctx context.Context, queue string, which messages.Selection) (int, error) {
	_, err := s.ReadDead(ctx, queue, func(d *broker.Delivery, l *dlq.Letter) {
		if which.Shown.Take(messages.LetterKey(d)) {
			s.changed = append(s.changed, l.ID)
		}
	})
	return len(s.changed), err
}

func (s *changingShop) Cancel(ctx context.Context, which messages.Selection) (int, error) {
	_, err := s.ReadDelayed(ctx, func(_ *broker.Delivery, j messages.DelayedJob) {
		if which.Shown.Take(j.Key) {
			s.changed = append(s.changed, j.ID)
		}
	})
	return len(s.changed), err
}

func (s *changingShop) Reschedule(ctx context.Context, which messages.Selection, _ time.Time) (messages.DelayedChange, error) {
	n, err := s.Cancel(ctx, which)
	return messages.DelayedChange{Rescheduled: &n}, err
}

// opens returns the request that confirms the view's form for an action.
func opens(t *testing.T, h http.Handler, view, action string) string {
	t.Helper()
	return "POST " + action + " " + browser.Form(t, ask(h, "GET "+view).Body.String(), `action="`+action+`"`)
}

// answers posts a confirmation to another instance than the one that has shown it.
func (s *changingShop) answers(t *testing.T, request, want string) {
	t.Helper()
	if got := ask(s.page(t), request).Body.String(); got != want && got != want+"\n" {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestCancelTakesOnlyTheJobsThatWereShown(t *testing.T) {
	s := newChangingShop()
	job := func(id string, state jobstore.State) jobstore.Record {
		return jobstore.Record{ID: id, State: state, Task: "t", Args: "[1]", Updated: afternoon}
	}
	s.jobs.records = []jobstore.Record{job("same", jobstore.Waiting), job("starts", jobstore.Waiting), job("ends", jobstore.Running), job("replaced", jobstore.Waiting), job("corrected", jobstore.Waiting)}
	request := opens(t, s.page(t), "jobs", "jobs/cancel")
	s.jobs.records[1].State, s.jobs.records[1].Updated = jobstore.Running, afternoon.Add(time.Second)
	s.jobs.records[2].State = jobstore.Done
	s.jobs.revisions = map[string]int64{"replaced": 1}
	s.jobs.records[4].Args = "[2]"
	s.jobs.records = append(s.jobs.records, job("new", jobstore.Running))
	s.answers(t, request, "Cancelled 2 of 5 jobs. 3 had changed or gone in the meantime.")
	s.wants(t, "same", "starts")
}

func TestCancelTakesOnlyTheJobsOfItsTab(t *testing.T) {
	s := newChangingShop()
	request := opens(t, s.page(t), "jobs?state=retrying", "jobs/cancel")
	s.answers(t, request, "Cancelled 1 job.")
	s.wants(t, "receipt-4711")
	s.jobs.kinds["receipt-4711"] = jobrecord.WaitingQueued
	s.answers(t, request, "Cancelled 0 of 1 job. 1 had changed or gone in the meantime.")
	s.wants(t)
}

func TestReplayLeavesJobsThatHaveFailedAgain(t *testing.T) {
	s := newChangingShop()
	var ids []string
	s.jobs.records = nil
	for i := range 2*jobstore.MaxLimit + 1 {
		ids = append(ids, fmt.Sprint(i))
		s.jobs.records = append(s.jobs.records, jobstore.Record{ID: ids[i], State: jobstore.Failed, Queue: "mail", Updated: afternoon})
	}
	p := s.page(t)
	s.answers(t, opens(t, p, "jobs?state=failed", "jobs/replay"), "The form does not say what to change: reload the page.")
	request := opens(t, p, "jobs?state=failed&confirm=replay", "jobs/replay")
	s.jobs.records[0].Updated = afternoon.Add(time.Millisecond)
	s.answers(t, request, "Replayed 2,000 of 2,001 jobs. 1 had changed or gone in the meantime.")
	s.wants(t, ids[1:]...)
	lacks(t, ask(p, "GET jobs?state=failed&confirm=replay").Body.String(), "confirm=")
}

func TestAConfirmationNamesItsFilter(t *testing.T) {
	p := read(newShop().page(t))
	instance.Contains(t, text(p, "jobs?state=failed&task=create_invoice&since=2h"), "Replay 346 jobs? Filters: state “failed”, task “create_invoice”, changed since “2h”.")
	instance.Contains(t, text(p, "jobs"), "Replay 346 jobs? No filter is applied, so this covers all queues and tasks.")
	instance.Contains(t, text(p, "dead"), "Delete 324 dead letters of invoices? Only the dead letters that this group has counted: create_invoice with “KeyError: 'SE'”.")
	instance.Contains(t, text(p, "delayed"), "Only the jobs that this row has counted: send_reminder in mail, due 14:35.")
}

func TestDeleteTakesAWholeGroupAndNoNewDeadLetter(t *testing.T) {
	s := newChangingShop()
	s.letters[0].n = keptLetters + 100
	p := read(s.page(t))
	request := opens(t, p, "dead?confirm=delete-"+key("magne.v1.dead.invoices", "0"), "dead/delete")
	s.letters[0].n += 50
	read(p)
	s.answers(t, request, "Deleted 600 dead letters.")
	if last := s.changed[len(s.changed)-1]; last != "invoices-599" {
		t.Errorf("got %s as the last deleted dead letter, want invoices-599", last)
	}
}

func TestAJobIsReplayedOnlyAsItWasShown(t *testing.T) {
	s := newChangingShop()
	p := s.page(t)
	search(p, deadID)
	request := opens(t, p, "job?id="+deadID, "job/replay")
	s.answers(t, request, "The job is back in its queue.")
	s.wants(t, deadID)
	s.jobs.records[2].Updated = afternoon
	s.answers(t, request, sentence(errJobChanged.Error()))
	s.wants(t)
}

func TestAShortenedIDOffersTheJobsThatItMayMean(t *testing.T) {
	s := newShop()
	p := s.page(t)
	instance.Contains(t, search(p, "2026-118"), "Jobs whose ids start this way 2026-118342026-11835", "the jobs whose ids only start with it are not cancelled")
	instance.Contains(t, search(p, deadID[:8]), "Jobs whose ids start this way "+deadID)
	lacks(t, search(p, "2026-11835")+search(p, "other"), "start this way")

	s.jobs.records = []jobstore.Record{{ID: "unknown", State: jobstore.Cancelled}, {ID: "queued", State: jobstore.Cancelled, Task: "t"}}
	instance.Contains(t, ask(p, "POST job/cancel job=unknown").Body.String(), "No known job was affected.")
	instance.Contains(t, ask(p, "POST job/cancel job=queued").Body.String(), "The job is cancelled.")
}

func TestDeadLettersIncludeThePoolsOfOtherInstances(t *testing.T) {
	s := newChangingShop()
	s.letters = []failure{{n: 1, queue: "img", task: "resize", error: "too large"}}
	s.Options.Trees = func(context.Context) (*fleet.Replies, error) {
		router := &supervisor.Node{ID: "router:images", Queue: &supervisor.Queue{Name: "img"}}
		return replies(&supervisor.Node{Children: []*supervisor.Node{router}}), nil
	}
	p := read(s.page(t))
	instance.Contains(t, text(p, "dead"), "1 dead letter", "resize of images, on another instance", "pools that run only on mq-worker-3 may be missing: it has not answered.")
	s.answers(t, opens(t, p, "dead", "dead/delete"), "Deleted 1 dead letter.")

	instance.Contains(t, text(p, "dead?pool=mail"), "This list has no dead letters of the pool mail.")
	lacks(t, text(p, "dead?pool=mail"), "Delete")
}

func TestAnOldListIsReadAgainWhateverItsAddress(t *testing.T) {
	s := newShop()
	now := afternoon
	s.Options.Now = func() time.Time { return now }
	p := read(New(s.Options))
	p.scanning <- struct{}{} // the view then needs no queue lengths
	view := "GET dead?group=" + key("magne.v1.dead.mail", "1")
	lacks(t, ask(p, view).Body.String(), "data-due")
	now = now.Add(2 * snapshotMaxAge)
	instance.Contains(t, ask(p, view).Body.String(), "data-due")
}

func TestEachDeadLetterQueueIsReadOnce(t *testing.T) {
	pools := []control.PoolWork{{Pool: "delayed", Queue: "mail.DQ", DeadQueue: "mail.XQ"}, {Pool: "mail", Queue: "mail", DeadQueue: "mail.XQ"}}
	got := deadQueues(pools, []deadQueue{{Pool: "remote", Work: "mail", Name: "mail.XQ"}})
	if want := (deadQueue{Pool: "mail", Work: "mail", Name: "mail.XQ"}); len(got) != 2 || got[0] != want {
		t.Errorf("got %v, want %v and the queue of undelivered jobs", got, want)
	}
}
