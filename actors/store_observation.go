package actors

import (
	"cmp"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/rawjson"
	"github.com/magne-actors/magne-actors/task"
)

// This file describes the jobs of Celery and Dramatiq for their records. It reads only headers and JSON.

// headerRecord tells the worker of an application to put more into the body of an ok frame: the result as
// text, the traceback of a retry as a JSON string, or one of the markers below.
const headerRecord = "magne-record"

const (
	revokedMarker  = `{"magne":"revoked"}`
	replacedMarker = `{"magne":"replaced"}`
	expiredMarker  = `{"magne":"expired"}`
)

// maxShownArgs is a little more than a record keeps, so that the store marks where it cuts the text off.
const maxShownArgs = 5 << 10

// observingRecorder is the recorder of a pool with RecordOnly. Its jobs never wait for the store.
type observingRecorder struct {
	noRecords
	pool     *pool
	observer *observer
}

// describe returns what the message of x says about its job. The id is empty if it cannot be read.
func (p *pool) describe(x *run) jobrecord.Observation {
	read := describeDramatiq
	if p.Codec.Name() == "celery" {
		read = describeCelery
	}
	o := read(x.message)
	o.ID = x.givenID()
	o.Queue = nextQueue(p)
	o.Node = p.node
	return o
}

func describeCelery(d *broker.Delivery) jobrecord.Observation {
	header := func(name string) string {
		text, _ := d.Headers[name].(string)
		return text
	}
	o := jobrecord.Observation{
		Task: cmp.Or(header("shadow"), header("task"), "celery"), Attempt: retriesOf(d.Headers["retries"]) + 1,
	}
	isJSON := d.ContentType == "application/json" && header("compression") == ""
	args, hasArgs := d.Headers["argsrepr"].(string)
	kwargs, hasKwargs := d.Headers["kwargsrepr"].(string)
	hasRepr := hasArgs || hasKwargs
	switch {
	case hasRepr && o.Attempt > 1: // Celery forgets a custom argsrepr when it retries, so this one may show a secret
	case hasRepr:
		o.Args = clip.Prefix(strings.TrimSuffix(args+" "+kwargs, " {}"), maxShownArgs)
	case isJSON && header("task") == "": // protocol 1
		body := rawjson.Fields(d.Body, "task", "args", "kwargs", "retries")
		o.Task = cmp.Or(job.JSONText(body[0]), o.Task)
		o.Args = shownArguments(body[1], body[2])
		o.Attempt = count(string(body[3]), 0) + 1
	case isJSON: // a publisher in another language may send no argsrepr
		var body []json.RawMessage
		if json.Unmarshal(d.Body, &body) == nil && len(body) >= 2 {
			o.Args = shownArguments(body[0], body[1])
		}
	}
	return o
}

// retriesOf reads Celery's header retries, which its AMQP clients send in the smallest type that fits.
func retriesOf(header any) int {
	switch n := header.(type) {
	case int8:
		return max(int(n), 0)
	case uint8:
		return int(n)
	case int16:
		return max(int(n), 0)
	}
	return count(header, 0)
}

func describeDramatiq(d *broker.Delivery) jobrecord.Observation {
	body := rawjson.Fields(d.Body, "actor_name", "args", "kwargs", "options")
	retries := rawjson.Fields(body[3], "retries")[0]
	return jobrecord.Observation{Task: job.JSONText(body[0]), Args: shownArguments(body[1], body[2]), Attempt: count(string(retries), 0) + 1}
}

func shownArguments(args, kwargs []byte) string {
	return job.ArgumentsText(&task.Message{Args: args[:min(len(args), maxShownArgs)], Kwargs: kwargs[:min(len(kwargs), maxShownArgs)]})
}

// onEnded notes how a run has ended. It does not block.
func (or *observingRecorder) onEnded(x *run, v disposition, started bool) {
	returned := v.action == reassignIt || v.action == requeueIt
	if !started && returned {
		return
	}
	if started && x.context.settled.Load() && v.action != ackIt {
		v = *v.afterEarlyAck(x.task.Load())
	}
	o := or.pool.describe(x)
	o.At = time.Now()
	onlyPostponed := v.action == retryIt && v.err == nil // the worker has only said that the job is not due
	if started && !onlyPostponed {
		o.Started = x.beganAt
	}
	setOutcome(&o, &v, x.context.retried.Load(), cmp.Or(x.context.result.Load(), new(result)).raw)
	if o.State == string(jobstore.Waiting) && o.Started.IsZero() {
		o.Attempt--
	}
	or.observer.add(o)
	if o.State == string(jobstore.Failed) {
		for _, dependent := range dependentsOf(&o, job.WorkflowOf(x.message)) {
			or.observer.add(dependent)
		}
	}
}

// dependentsOf describes the jobs that Celery fails together with a job, without ever sending them.
func dependentsOf(failed *jobrecord.Observation, w job.CeleryWorkflow) (all []jobrecord.Observation) {
	add := func(s *job.CelerySignature, kind, message string) {
		all = append(all, jobrecord.Observation{
			ID: s.Options.ID, Task: s.Task, Queue: cmp.Or(s.Options.Queue, failed.Queue), State: failed.State, At: failed.At,
			Kind: kind, Message: message, Reason: jobrecord.ReasonDependency,
		})
	}
	remedy := "replay that job to continue the chain"
	if failed.Reason == job.ReasonExpected { // it usually has no dead letter
		remedy = "send the chain again to run this job"
	}
	for i := range w.Chain {
		add(&w.Chain[i], failed.Kind, "the earlier job "+failed.ID+" of its chain has failed: "+remedy)
	}
	if w.Chord != nil {
		add(w.Chord, "ChordError", "the job "+failed.ID+" of its chord has failed, and a replay does not run the chord's body: send the chord again")
	}
	return all
}

// setOutcome adds to o the state that follows from a disposition. own is the retry that the framework has
// published, or nil, and body is that of the worker's ok frame.
func setOutcome(o *jobrecord.Observation, v *disposition, own *ownRetry, body []byte) {
	o.State = string(jobstore.Waiting)
	ackedWithError := v.action == ackIt && v.err != nil
	switch {
	case v.action == deadLetterIt, ackedWithError:
		o.State = stateOf(v)
		setError(o, v)
		o.Failed = o.State == string(jobstore.Failed)
	case v.action != ackIt:
		o.After = max(v.after, 0)
		if o.Failed = v.failure() && !v.uncounted; o.Failed { // the next worker reports a crash
			setError(o, v)
		}
	case own != nil:
		o.After = own.after
		setError(o, &disposition{err: own.err, kind: task.ErrorKind(own.err), traceback: tail(job.JSONText(body), maxTracebackHeader)})
		o.Failed = o.Kind != kindSnooze
	case string(body) == revokedMarker:
		setRevoked(o)
	case string(body) == replacedMarker: // the record waits for the replacement, which has the same id and may have ended by now
		o.At = o.Started
	case string(body) == expiredMarker:
		o.State = string(jobstore.Expired)
		o.Started = time.Time{}
		setError(o, &disposition{reason: reasonExpired, err: errors.New("the job has expired")})
	default:
		o.State = string(jobstore.Done)
		o.Result = body
	}
}

func setRevoked(o *jobrecord.Observation) {
	o.State = string(jobstore.Cancelled)
	setError(o, new(deadLetter(o.Attempt, reasonCancelled, errors.New("the job was revoked"))))
}

func setError(o *jobrecord.Observation, v *disposition) {
	f := failureOf(v)
	o.Kind = cmp.Or(f.Kind, "error")
	o.Message = f.Message
	o.Reason = f.Reason
	o.Traceback = cmp.Or(v.traceback, v.crashReport)
}
