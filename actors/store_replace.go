package actors

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"

	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/task"
)

// This file skips the jobs that a later one has replaced.

// reasonReplaced is the reason of the disposition that acks a job which a later one has replaced.
const reasonReplaced = "replaced"

var errJobReplaced = errors.New("a later job with the same id has replaced this one")

func replaced(attempt int) disposition {
	return disposition{action: ackIt, attempt: attempt, reason: reasonReplaced, err: errJobReplaced}
}

// showRevision moves a job's revision to another header, so that a task that passes its headers on to other
// jobs does not make them replace anything.
func showRevision(m *task.Message, revision int64) {
	delete(m.Headers, job.HeaderRevision)
	delete(m.Headers, job.HeaderUnlessPending)
	delete(m.Headers, jobrecord.HeaderRevision)
	if revision == 0 {
		return
	}
	if m.Headers == nil {
		m.Headers = map[string]string{}
	}
	m.Headers[jobrecord.HeaderRevision] = strconv.FormatInt(revision, 10)
}

// withRevision returns a JSON body with another revision. The other bytes stay, so that the job keeps its digest.
func withRevision(body []byte, from, to int64) []byte {
	header := regexp.MustCompile(fmt.Sprintf(`%q\s*:\s*"%d"`, job.HeaderRevision, from))
	return header.ReplaceAllLiteral(body, fmt.Appendf(nil, `%q:"%d"`, job.HeaderRevision, to))
}
