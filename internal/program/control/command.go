package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/magne-actors/magne-actors/internal/guard"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Command is what an operator tells an instance to do. It is plain data, so code that forwards it to one or
// more instances does not need to know the verb.
type Command struct {
	Verb string // one of those in verbs
	On   string // the target pool, node or task

	Workers   int    // for scale: the new number of workers
	High, Low int    // for limit: the watermarks; a negative Low means half of High
	Signal    string // for signal: its name or number
	YAML      []byte // for diff: the configuration to compare with
	Wait      bool   // respond when it has ended, however long that takes

	// Since is for recycle: when the deployment began. The new process runs no code that was loaded earlier.
	Since time.Time
}

// Result is the outcome of a Command.
type Result struct {
	Cancelled int      `json:"cancelled"` // for cancel: the number of cancelled tasks
	Changes   []Change `json:"-"`         // for reload and diff; a reload may return changes together with an error
}

// Operator executes commands. An instance, a group of replicas and Client implement it. Do blocks until
// the command is done or ctx ends, and may be called concurrently. Its error wraps
// supervisor.ErrNotFound (ErrNotFound for a Client) if there is no such pool, node or task, and
// ErrNotOffered if the verb is unknown. For an invalid configuration it is an *InvalidError, and
// nothing is changed.
type Operator interface {
	Do(ctx context.Context, o Command) (Result, error)
}

// OperatorFunc adapts a function to the Operator interface.
type OperatorFunc func(ctx context.Context, o Command) (Result, error)

// Do implements Operator.
func (f OperatorFunc) Do(ctx context.Context, o Command) (Result, error) { return f(ctx, o) }

// verbs returns the supported verbs, each with the pattern that follows it in the URL path.
func verbs() [][2]string {
	return [][2]string{
		{"restart", "/{id...}"}, // restart a node
		{"scale", "/{pool...}"},
		{"pause", "/{pool...}"},
		{"resume", "/{pool...}"},
		{"limit", "/{pool...}"},
		{"cancel", ""},          // cancel the running tasks with an id
		{"signal", "/{id...}"},  // send a signal to the process of a slot
		{"recycle", "/{id...}"}, // replace the process of a slot once its tasks have finished
		{"kill", "/{id...}"},
		{"reload", ""}, // reread the configuration file
		{"diff", ""},   // show what reloading another configuration would change
	}
}

// path returns the URL path and query that request the command.
func (o *Command) path() string {
	path := "/v1/" + o.Verb + "/" + escape(o.On)
	v := url.Values{}
	switch o.Verb {
	case "scale":
		v.Set("workers", strconv.Itoa(o.Workers))
	case "limit":
		v.Set("high", strconv.Itoa(o.High))
		if o.Low >= 0 {
			v.Set("low", strconv.Itoa(o.Low))
		}
	case "recycle":
		if !o.Since.IsZero() {
			v.Set("since", o.Since.Format(time.RFC3339Nano))
		}
	case "signal":
		v.Set("signal", o.Signal)
	case "cancel":
		v.Set("task", o.On) // in the query, because a task id may contain any character
		path = "/v1/cancel"
	case "reload", "diff":
		path = "/v1/" + o.Verb
	}
	if o.Wait {
		v.Set("wait", "true")
	}
	if len(v) > 0 {
		path += "?" + v.Encode()
	}
	return path
}

// maxYAML is how large a configuration may be.
const maxYAML = 4 << 20

// errRequest marks an invalid request, which gets status 400.
var errRequest = errors.New("wrong request")

func badRequest(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{errRequest}, args...)...)
}

// commandOf parses and validates the command in a request.
func commandOf(verb string, r *http.Request) (Command, error) {
	o := Command{Verb: verb, On: cmp.Or(r.PathValue("id"), r.PathValue("pool"))}
	q := r.URL.Query()
	o.Wait = q.Get("wait") == "true"
	number := func(name string) int {
		if n, err := strconv.Atoi(q.Get(name)); err == nil {
			return n
		}
		return -1
	}
	switch verb {
	case "scale":
		if o.Workers = number("workers"); o.Workers < 1 {
			return o, badRequest("workers must be a number of at least 1")
		}
	case "limit":
		if o.High = number("high"); o.High < 1 {
			return o, badRequest("high must be a number of at least 1")
		}
		o.Low = min((o.High+1)/2, o.High-1) // the same default as in the configuration
		if q.Has("low") {
			o.Low = number("low")
		}
		if o.Low < 0 || o.Low >= o.High {
			return o, badRequest("low must be a number of at least 0 and below high")
		}
	case "recycle":
		var err error
		if o.Since, err = time.Parse(time.RFC3339Nano, q.Get("since")); err != nil && q.Has("since") {
			return o, badRequest("since must be a time such as 2027-01-05T09:30:00Z")
		}
	case "cancel":
		if o.On = q.Get("task"); o.On == "" {
			return o, badRequest("task must be the id of a job")
		}
	case "signal":
		o.Signal = q.Get("signal")
		if _, err := ParseSignal(o.Signal); err != nil {
			return o, badRequest("%w", err)
		}
	case "diff":
		var err error
		if o.YAML, err = io.ReadAll(http.MaxBytesReader(nil, r.Body, maxYAML)); err != nil {
			return o, badRequest("read the configuration: %w", err)
		}
	}
	return o, nil
}

// body returns the part of the result that is the response body for this verb.
func (r *Result) body(verb string) any {
	switch verb {
	case "cancel":
		return r
	case "reload", "diff":
		return &r.Changes
	}
	return &struct{}{}
}

// commands returns one POST route for each verb.
func (s *Source) commands() []route {
	var all []route
	for _, v := range verbs() {
		all = append(all, route{"POST", "/v1/" + v[0] + v[1], s.carryOut(v[0])})
	}
	return all
}

// carryOut returns the handler for a verb. It responds when the command has finished, failed or timed
// out. After a timeout the operation continues.
func (s *Source) carryOut(verb string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if s.Operator == nil {
			refuse(w, Result{}, ErrNotOffered)
			return
		}
		const limit = changeTimeout - time.Second
		deadlines := http.NewResponseController(w)
		_ = deadlines.SetWriteDeadline(time.Now().Add(limit + responseTimeout))
		if r.ContentLength == 0 {
			_ = deadlines.SetReadDeadline(time.Time{}) // the server's read timeout would cancel the request's context
		}
		ctx, cancel := context.WithTimeoutCause(r.Context(), limit, fmt.Errorf("the operation takes longer than %v and continues in the background", limit))
		defer cancel()
		var result Result
		command, err := commandOf(verb, r)
		if command.Wait {
			ctx = r.Context()
			_ = deadlines.SetWriteDeadline(time.Time{})
		}
		switch {
		case err != nil:
		case verb == "recycle" && !command.Wait:
			err = doPastDeadline(ctx, s.Operator, command)
		default:
			result, err = s.Operator.Do(ctx, command)
		}
		result.Changes = append([]Change{}, result.Changes...) // encode as [], never as null
		for i := range result.Changes {
			result.Changes[i].Keys = append([]string{}, result.Changes[i].Keys...)
		}
		if err != nil {
			refuse(w, result, err)
			return
		}
		write(w, http.StatusOK, result.body(verb))
	}
}

// doPastDeadline carries out a command that would be cancelled with its context. It returns at the deadline of ctx,
// and lets the command continue. Only a caller who leaves earlier cancels it.
func doPastDeadline(ctx context.Context, o Operator, c Command) error {
	c.Wait = true // a replica must not apply its own time limit
	running, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan error, 1)
	end := func(err error) {
		cancel()
		done <- err
	}
	// Goroutines: ends with the command.
	guard.Go(func() {
		_, err := o.Do(running, c)
		end(err)
	}, end)
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		if errors.Is(ctx.Err(), context.Canceled) {
			cancel()
		}
		return context.Cause(ctx)
	}
}

// refuse writes an error response with the status code that matches err.
func refuse(w http.ResponseWriter, r Result, err error) {
	code := http.StatusConflict
	p := problem{Error: err.Error(), Changes: r.Changes}
	switch invalid, ok := errors.AsType[*InvalidError](err); {
	case ok:
		code = http.StatusUnprocessableEntity
		p.Mistakes = invalid.Mistakes
		p.Changes = nil
	case errors.Is(err, errRequest):
		code = http.StatusBadRequest
	case errors.Is(err, ErrNotOffered):
		code = http.StatusNotImplemented
	case errors.Is(err, supervisor.ErrNotFound):
		code = http.StatusNotFound
	}
	write(w, code, p)
}
