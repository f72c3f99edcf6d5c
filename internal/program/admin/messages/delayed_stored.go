package messages

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// scanStore continues a scan with up to limit jobs that wait for a limit in the job store, and as many that wait
// there for the retry of a step. If the store fails, it sets s.unread, because the result from the delay queues is
// still useful.
func (s *DelayedScan) scanStore(ctx context.Context, in *instances, limit int) error {
	if s.filter.Kind == KindLater {
		return nil
	}
	if s.records == nil {
		s.records = s.client.openRecords(ctx)
		defer func() { _ = s.records.close(ctx) }() // openBacklog reports a failure
	}
	err := s.scanBacklog(ctx, in, limit)
	if err == nil && s.filter.Kind != KindDeferred {
		err = s.scanStepRetries(ctx, in, limit)
	}
	if failure, ok := errors.AsType[storeError](err); ok && ctx.Err() == nil {
		s.unread = &failure
		return nil
	}
	return err
}

func (s *DelayedScan) scanBacklog(ctx context.Context, in *instances, limit int) error {
	filter := cmp.Or(s.client.storeFilter, s.filter)
	if filter.Kind != "" && filter.Kind != KindDeferred {
		return nil
	}
	if s.client.storeFilter != nil {
		limit = delayedScanLimit // the web UI has shown only the oldest jobs
	}
	ids := filter.IDs
	if search := s.client.search; search != nil {
		ids = search.ids
	}
	b, err := s.client.openBacklog(ctx, s.records, in, "")
	if err != nil {
		return err
	}
	return s.scanPages(ctx, b, jobrecord.BacklogQuery{IDs: ids, Queues: filter.Queues, Tasks: filter.Tasks, After: s.from, Omit: s.omit}, limit)
}

func (s *DelayedScan) scanPages(ctx context.Context, b *backlog, query jobrecord.BacklogQuery, limit int) error {
	left := limit
	for page, err := range b.pages(ctx, query) {
		if err != nil {
			return err
		}
		tooMany := limit != NoLimit && len(page.jobs) > left
		if tooMany {
			page.jobs = page.jobs[:left]
		}
		left -= len(page.jobs)
		if err := s.scanPage(ctx, page); err != nil {
			return err
		}
		if tooMany {
			s.Limited = true
			s.client.warn(fmt.Sprintf("scanned only the oldest %d of the jobs that wait in %s: raise --limit to scan more; `magne-actors status` counts them", limit, b.place))
			break
		}
	}
	return nil
}

func (s *DelayedScan) scanPage(ctx context.Context, page *storedPage) (err error) {
	c := s.client
	s.total += len(page.jobs)
	for i := 0; i < len(page.jobs) && err == nil; i++ {
		d := page.delivery(i)
		l := dlq.Read(d)
		if c.only != nil && !c.only(d, &l) {
			continue
		}
		m, _ := readDelayed(d, &l)
		m.Limit = page.jobs[i].Limit
		m.described = page.jobs[i].Described
		m.Bytes += page.jobs[i].OmittedBytes
		if page.jobs[i].Expired {
			m.State = string(jobstore.Expired)
		}
		err = s.count(ctx, page.remove, d, &m, true)
		c.search.noteFound(l.Names()...)
	}
	err = s.endPart(ctx, nil, err)
	if failure, ok := errors.AsType[storeError](page.commit(ctx)); ok {
		return failure.explained("some of the selected jobs may still wait in " + page.backlog.place)
	}
	if page.backlog.place == InInstance {
		s.becameDue += len(page.deleted)
	}
	return err
}
