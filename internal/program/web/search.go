package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/selection"
)

const (
	keptSearches = 32
	keptMatches  = 20 // for each search, of delayed jobs and of dead letters; ids need not be unique
)

// jobSearch is the result of a search for one id in the delay queues and the dead-letter queues.
// Total counts all matches, and Failures says what was not searched completely.
type jobSearch struct {
	snapshot
	id      string
	version string // of the job's record; see jobView.Version
	Delayed []delayedMatch
	Dead    []deadMatch
}

type delayedMatch struct {
	messages.DelayedJob
	Preview string
	command string
}

type deadMatch struct {
	dlq.Letter
	In      deadQueue
	Keys    string // the field of a form that selects it
	Preview string
	command string

	described  jobrecord.Message
	ofOtherJob bool // it is not known to belong to the job that the id's record describes
}

// Omitted returns the number of matches that were counted but not kept.
func (s *jobSearch) Omitted() int64 { return s.Total - int64(len(s.Delayed)+len(s.Dead)) }

// searches holds the most recent searches, so that a refresh can show them without reading messages.
type searches struct {
	mu     sync.Mutex
	recent []*jobSearch // the newest first
}

func (s *searches) add(search *jobSearch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recent = slices.Insert(s.recent[:min(len(s.recent), keptSearches-1)], 0, search)
}

// latest returns the last search for this version of a job, or an empty one.
func (s *searches) latest(id, version string, now time.Time) *jobSearch {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, search := range s.recent {
		if search.id == id && search.version == version && now.Sub(search.At) < snapshotRetention {
			return search
		}
	}
	return &jobSearch{}
}

// searchQueues looks for a job's id among the delayed jobs and the dead letters, and stores the result.
// It reads the delay queues first, because a job can move from there to a dead-letter queue. If the
// form names the queue in which the job has failed, only that queue's dead letters are read.
func (p *Page) searchQueues(_ http.ResponseWriter, r *http.Request) (string, error) {
	s := &jobSearch{id: r.FormValue("job"), version: r.FormValue("version")}
	if err := jobstore.CheckID(s.id); err != nil {
		return "", err
	}
	failedIn := r.FormValue("failed_in")
	if failedIn == "" {
		coverage, err := p.o.Messages.FindDelayed(p.scans, s.id, func(d *broker.Delivery, job messages.DelayedJob) {
			s.Total++
			if len(s.Delayed) < keptMatches {
				s.Delayed = append(s.Delayed, delayedMatch{job, preview(d), commandOf(d, job.Queue)})
			}
		})
		if unreachable(err) {
			return "", err
		}
		s.noteGaps("the delay queues", "delayed show ID", coverage, err)
	}
	queues, gaps := p.allDeadQueues(p.scans)
	if !slices.ContainsFunc(queues, func(q deadQueue) bool { return q.Work == failedIn && q.Work != "" }) {
		s.Failures = append(s.Failures, gaps...)
	}
	for _, q := range queues {
		if failedIn == "" || q.Work == failedIn || q.Work == "" {
			p.searchDead(p.scans, s, q)
		}
	}
	p.markOtherJobs(p.scans, s)
	s.At = p.o.Now()
	p.searches.add(s)
	return "", nil
}

func (p *Page) searchDead(ctx context.Context, s *jobSearch, q deadQueue) {
	coverage, err := p.o.Messages.FindDead(ctx, q.Name, s.id, func(d *broker.Delivery, l *dlq.Letter) {
		s.Total++
		m := deadMatch{Letter: *l, In: q, Keys: selection.Encode(messages.LetterKey(d)), Preview: preview(d)}
		m.Queue = cmp.Or(q.Work, m.Queue)
		m.command = commandOf(d, m.Queue)
		m.described = dlq.Describe(d, m.Queue)
		s.Dead = append(s.Dead, m)
		if len(s.Dead) > keptMatches { // the record's own letter is usually the last
			s.Dead = s.Dead[1:]
		}
	})
	if errors.Is(err, broker.ErrDenied) {
		err = errors.New("the broker's user may not read it")
	}
	s.noteGaps(q.Name, "dlq show POOL ID", coverage, err)
}

// markOtherJobs finds the dead letters that only share their id with the recorded job.
func (p *Page) markOtherJobs(ctx context.Context, s *jobSearch) {
	if p.o.OwnLetters == nil || len(s.Dead) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	var letters []jobrecord.Message
	for i := range s.Dead {
		letters = append(letters, s.Dead[i].described)
	}
	own, err := p.o.OwnLetters(ctx, letters)
	if err != nil {
		s.Failures = append(s.Failures, fmt.Sprintf("Could not compare the dead letters with the job's record, so search again: %v", err))
	}
	for i := range s.Dead {
		s.Dead[i].ofOtherJob = err != nil || !own[i]
	}
}

// noteGaps records why a part of the search was incomplete. command is the one that has no scan limit.
func (s *jobSearch) noteGaps(where, command string, coverage messages.Coverage, err error) {
	switch {
	case err != nil:
		s.Failures = append(s.Failures, fmt.Sprintf("Could not search %s: %v", where, err))
	case coverage.Partial:
		s.Failures = append(s.Failures, fmt.Sprintf("Not all of %s could be searched: there are too many messages, or somebody else was reading them. Try `magne-actors %s`.", where, command))
	}
	if coverage.Warning != "" {
		s.Failures = append(s.Failures, coverage.Warning)
	}
}
