package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/guard"
	"github.com/magne-actors/magne-actors/supervisor"
)

// What each instance does, see Instance.Obey.
const (
	OpTree   = "tree"
	OpTasks  = "tasks"
	OpPause  = "pause"
	OpResume = "resume"
	OpScale  = "scale"
	OpCancel = "cancel" // the tasks that run; the result is their number
)

// What the leader does. It answers when the broker has the change.
const (
	OpStatus         = "status"         // the result is a Status
	OpKeep           = "keep"           // a pause of the queue of a pool; the result is a Pause
	OpRelease        = "release"        // that; the result says whether there was one
	OpMark           = "mark"           // a task as cancelled; the result is a Pause
	OpTrigger        = "trigger"        // a schedule; the result is the id of the task
	OpPauseSchedule  = "pause_schedule" // the result of both is a ScheduleStatus
	OpResumeSchedule = "resume_schedule"
)

// OpResetThrottle forgets the starts that count against a throttle; the result is their number.
// Each instance forgets its own, and the leader those of the instances that are gone.
const OpResetThrottle = "reset_throttle"

const (
	// MaxText bounds the names, ids and reasons of commands, in bytes.
	MaxText    = 255
	maxObeying = 16
	obeyLimit  = time.Minute
)

// Command is what an operator asks of the fleet.
type Command struct {
	Op      string    `json:"op"`
	On      string    `json:"on,omitempty"` // a pool, a task or a schedule
	Workers int       `json:"workers,omitempty"`
	Kept    bool      `json:"kept,omitempty"` // of OpPause: the state has it, and says when it ends
	Reason  string    `json:"reason,omitempty"`
	Until   time.Time `json:"until,omitzero"`
}

// command is a Command on its way.
type command struct {
	V format `json:"v"`
	Command
	ForLeader bool `json:"for_leader,omitempty"`
}

// Answer is what one instance says to a Command.
type Answer struct {
	ID string `json:"id"`
	Identity
	Leads    bool            `json:"leads"`
	Result   json.RawMessage `json:"result,omitempty"`
	Error    string          `json:"error,omitempty"`
	NotFound bool            `json:"not_found,omitempty"` // Error says that it has no such thing
}

// answer is an Answer on its way. An instance first says that it is at it, and whom it knows:
// so a slow one is told from a silent one.
type answer struct {
	V format `json:"v"`
	Answer
	Pending bool                `json:"pending,omitempty"`
	Members map[string]presence `json:"members,omitempty"`
}

func (a answer) with(result any, err error) answer {
	if err == nil && result != nil {
		a.Result, err = json.Marshal(result)
	}
	if err != nil {
		a.Error, a.NotFound = err.Error(), errors.Is(err, supervisor.ErrNotFound)
	}
	return a
}

func (a answer) to(d *broker.Delivery) *broker.Publication {
	p := message(kindAnswer, d.ReplyTo, encode(a))
	p.CorrelationID = d.CorrelationID
	return p
}

func (s *session) onCommand(life context.Context, d *broker.Delivery) error {
	var c command
	if err := json.Unmarshal(d.Body, &c); err != nil {
		return err
	}
	if !isID(d.ReplyTo) || len(c.On) > MaxText || len(c.Reason) > MaxText {
		return errors.New("it does not say whom to answer, or a text in it is too long")
	}
	if c.ForLeader && !s.leads() {
		return nil
	}
	a := answer{Answer: Answer{ID: s.id, Identity: s.opts.Identity, Leads: s.leads()}}
	s.out.post(answer{Answer: a.Answer, Pending: true, Members: s.copy.Members}.to(d))
	if err := s.allow(d.User); err != nil {
		s.refuse(refusedUser, d, err)
		s.out.post(a.with(nil, err).to(d))
		return nil
	}
	if c.On != "" { // the others only look
		s.log.Info("command to the fleet", "op", c.Op, "on", c.On, "by", d.User)
	}
	if c.ForLeader {
		s.leader.decree(c.Command, d.User, func(result any, err error) { s.out.post(a.with(result, err).to(d)) })
	} else {
		s.obey(life, c.Command, a, d)
	}
	return nil
}

// allow trusts the user of a message, since the broker refuses one that names another than its
// sender.
func (s *session) allow(user string) error {
	operators := s.opts.Operators
	if len(operators) == 0 {
		operators = []string{s.link.user()}
	}
	switch {
	case user == "":
		return errors.New("the command names no user: who logs in with a certificate sets broker.auth.user to the name in it")
	case !slices.Contains(operators, user):
		return fmt.Errorf("the user %q may not give commands: add it to fleet.operators of the instance", user)
	}
	return nil
}

// obey has the instance carry a command out, and answers then.
func (s *session) obey(life context.Context, c Command, a answer, d *broker.Delivery) {
	select {
	case s.obeying <- struct{}{}:
	default:
		s.out.post(a.with(nil, fmt.Errorf("%d other commands are not done yet: try again", maxObeying)).to(d))
		return
	}
	// Goroutines: one for each command; a panic is its answer. It ends with life and is waited for.
	s.beside.Go(func() {
		defer func() { <-s.obeying }()
		ctx, cancel := context.WithTimeoutCause(life, obeyLimit, fmt.Errorf("it takes longer than %v and goes on", obeyLimit))
		defer cancel()
		guard.Call(func() { a = a.with(s.opts.Instance.Obey(ctx, c)) }, func(v any) { a = a.with(nil, fmt.Errorf("panic: %v", v)) })
		_ = s.link.Publish(life, a.to(d), func(error) {}) // the operator is told that the answer is missing
	})
}

// Unknown is the error for a command of a newer release.
func (c Command) Unknown() error {
	return fmt.Errorf("this release does not know the command %.40q: upgrade it", c.Op)
}
