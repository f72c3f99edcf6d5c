package messages

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// This file asks the job store which jobs the ids of a command mean, and which messages belong to those jobs.

// unchecked is the relation of a message that may have a record, if the job store has not answered.
const unchecked jobrecord.Relation = "unchecked"

// readsAllUpTo is how many messages a search by id reads to their end, so that it can report all messages with an id.
// Among more messages, it ends as soon as the store has confirmed one for each id.
const readsAllUpTo = 1000

var errOldInstance = errors.New("the instance that has answered runs an earlier release")

// idSearch is the state of a search by id.
type idSearch struct {
	ids     []string                       // what the messages may have: the searched ids, and the current steps of chains
	meaning map[string][]string            // for each of those, the searched ids that it stands for
	jobs    map[string][]jobrecord.Located // by searched id

	missing     map[string]struct{} // the searched ids for which no message has been read
	unconfirmed map[string]struct{} // the searched ids whose jobs may have a message that has not been read
	byContent   bool                // one of the ids is a hash
}

// searchFor makes the following scans search for these ids. Without ids, they read all messages.
func (c *Client) searchFor(ctx context.Context, r *records, ids []string) {
	c.search = nil
	if len(ids) == 0 {
		return
	}
	var located []jobrecord.Located
	for some := range slices.Chunk(ids, jobsPerBatch) {
		located = append(located, r.ask(ctx, jobstore.TaskStatus, job.Report{Locate: some}).Located...)
	}
	c.search = newIDSearch(ids, located)
}

func newIDSearch(ids []string, located []jobrecord.Located) *idSearch {
	s := &idSearch{
		meaning: map[string][]string{}, jobs: map[string][]jobrecord.Located{},
		missing: map[string]struct{}{}, unconfirmed: map[string]struct{}{}, byContent: slices.ContainsFunc(ids, isContentID),
	}
	add := func(inMessage, searched string) {
		if s.meaning[inMessage] == nil {
			s.ids = append(s.ids, inMessage)
		}
		if !slices.Contains(s.meaning[inMessage], searched) {
			s.meaning[inMessage] = append(s.meaning[inMessage], searched)
		}
	}
	for _, id := range ids {
		add(id, id)
		s.missing[id] = struct{}{}
		s.unconfirmed[id] = struct{}{}
	}
	for _, j := range located {
		add(j.Step, j.ID)
		s.jobs[j.ID] = append(s.jobs[j.ID], j)
	}
	return s
}

// selecting returns the searched ids that select a message with these names. s may be nil.
func (s *idSearch) selecting(names ...string) (searched []string) {
	if s == nil {
		return nil
	}
	for _, name := range names {
		for _, id := range s.meaning[name] {
			if name != "" && !slices.Contains(searched, id) {
				searched = append(searched, id)
			}
		}
	}
	return searched
}

func (s *idSearch) noteFound(names ...string) {
	for _, id := range s.selecting(names...) {
		delete(s.missing, id)
	}
}

// foundAll reports whether a message has been read for every id. It is false if s is nil.
func (s *idSearch) foundAll() bool { return s != nil && len(s.missing) == 0 }

// confirmedAll reports whether the message of every id's job has been read. It is false if s is nil.
func (s *idSearch) confirmedAll() bool { return s != nil && len(s.unconfirmed) == 0 }

func (s *idSearch) isUnconfirmed(id string) bool {
	_, found := s.unconfirmed[id]
	return found
}

// hasMovedOn reports whether id is that of a chain whose current step is not the message with the id inMessage.
func (s *idSearch) hasMovedOn(id, inMessage string) bool {
	isStep := func(j jobrecord.Located) bool { return j.Step == inMessage }
	isChain := func(j jobrecord.Located) bool { return j.Step != id }
	return slices.ContainsFunc(s.jobs[id], isChain) && !slices.ContainsFunc(s.jobs[id], isStep)
}

// hasOneMessage reports whether an id means a single job, whose message has the id inMessage.
func (s *idSearch) hasOneMessage(id, inMessage string) bool {
	jobs := s.jobs[id]
	return len(jobs) == 1 && jobs[0].Step == inMessage && !jobs[0].HasSeveral
}

// status describes the job that an id means, for an error message. It returns "" if the store has not shown one.
func (s *idSearch) status(id string) string {
	if s == nil || len(s.jobs[id]) == 0 || s.jobs[id][0].State == string(jobstore.Unknown) {
		return ""
	}
	j := s.jobs[id][0]
	text := fmt.Sprintf("job %s is %s", display.Printable(id), j.State)
	if j.Step != id {
		text = fmt.Sprintf("step %s of the chain %s is %s", display.Printable(j.Step), display.Printable(id), j.State)
	}
	if j.Queue != "" {
		text += " in the queue " + display.Printable(j.Queue)
	}
	return text
}

// withStatus adds the state of the job to the error for a single id that was not found. s may be nil.
func (s *idSearch) withStatus(notFound error) error {
	if s == nil || len(s.missing) != 1 {
		return notFound
	}
	for id := range s.missing {
		if status := s.status(id); status != "" {
			return fmt.Errorf("%w (%s)", notFound, status)
		}
	}
	return notFound
}

// relate returns what each message is to the job of its id. It also returns for each of copies why it would not run,
// or "". copies is nil, or has the copy that would be published for each message.
func (c *Client) relate(ctx context.Context, r *records, messages, copies []jobrecord.Message) (relations []jobrecord.Relation, states []string) {
	var reply job.ReportResult
	if slices.ContainsFunc(messages, func(m jobrecord.Message) bool { return m.ID != "" && c.mayKeepRecords(m.Queue) }) {
		reply = r.ask(ctx, jobstore.TaskStatus, job.Report{Relate: messages, Listed: copies})
	}
	relations = make([]jobrecord.Relation, len(messages))
	for i, m := range messages {
		keeps := c.opts.KeepsRecords[m.Queue]
		mayHaveStore := r.err != nil || r.usable() || r.denied && keeps
		switch {
		case m.ID == "" || !c.mayKeepRecords(m.Queue):
		case len(reply.Relations) != len(messages):
			if mayHaveStore && !c.opts.WithoutStore {
				relations[i] = unchecked
			}
		case reply.Relations[i] != jobrecord.NoRecord || keeps || !slices.Contains(reply.OtherQueues, m.Queue):
			relations[i] = reply.Relations[i]
		}
	}
	states = make([]string, len(copies))
	copy(states, reply.States)
	return relations, states
}

// silence says why the relations from r are unchecked.
func (r *records) silence() error {
	switch {
	case r.err != nil:
		return r.err
	case r.denied:
		return errors.New("the broker's user may not use the queue " + jobstore.Queue)
	}
	return errOldInstance
}
