package fleet

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

const (
	// Patience is how long a client waits for a connected instance to acknowledge a command.
	Patience = 10 * time.Second
	// ShortPatience is how long a healthy instance may need for that. It suits a display that asks again soon.
	ShortPatience = 2 * time.Second
	// firstCheck is when a waiting client first calls Client.check. The intervals then double.
	firstCheck = ShortPatience / 8
)

// Errors of a Client.
var (
	// ErrNobody means that no receiver of the command is connected to the broker.
	ErrNobody = errors.New("no instance of a fleet answers")
	// ErrNoReply means that the broker has routed the command to an instance, which is slow or frozen.
	ErrNoReply = errors.New("an instance is connected, but has not answered")
	// ErrNoLeader is returned by Leader in place of ErrNoReply.
	ErrNoLeader = errors.New("the leader of the fleet has not answered")
	// ErrLost is wrapped by the error of a command that has lost its connection.
	ErrLost = errors.New("the connection was lost")
	// ErrBlocked means that the broker has not confirmed a command because of an alarm.
	ErrBlocked = errors.New("the broker blocks publishers (memory or disk alarm)")
	// ErrUncertain is added to the error of a command with a target that may have reached an instance.
	ErrUncertain = errors.New("the command was sent, and may still take effect")
)

// Client sends commands to a fleet, one at a time.
type Client struct {
	Patience time.Duration // Dial sets it to the constant

	link *link
	id   string
}

// Dial connects a Client, and blocks until it is connected or ctx ends. It returns ErrNobody if the
// broker has never had a fleet.
func Dial(ctx context.Context, d broker.Dialer) (*Client, error) {
	l, err := dial(ctx, d)
	if err != nil {
		return nil, err
	}
	c := &Client{Patience: Patience, link: l, id: newID()}
	if err = l.listen(ctx, c.id); err == nil {
		return c, nil
	}
	l.close(ctx)
	if errors.Is(err, broker.ErrTopology) {
		return nil, ErrNobody
	}
	return nil, err
}

// Close ends the connection within half a second.
func (c *Client) Close(ctx context.Context) { c.link.close(ctx) }

// Replies lists the instances that replied to a command and those that did not, each sorted by name.
type Replies struct {
	Answers []Answer   `json:"answers"`
	Silent  []Identity `json:"silent"`
	Stores  []string   `json:"-"` // the ids of the members' job stores
}

// All sends a command to every instance and waits for all replies. It waits up to Patience for a
// connected instance to acknowledge the command, and up to a minute for the result.
func (c *Client) All(ctx context.Context, cmd Command) (*Replies, error) {
	p, err := c.ask(ctx, command{Command: cmd})
	if err != nil {
		return nil, err
	}
	return p.replies(), nil
}

// Leader sends a command to the leader and waits for its reply. It also waits for a leader to be elected.
func (c *Client) Leader(ctx context.Context, cmd Command) (Answer, error) {
	p, err := c.ask(ctx, command{Command: cmd, ForLeader: true})
	if err != nil {
		return Answer{}, err
	}
	return p.replies().Answers[0], nil
}

// One sends a command to the member with the ID of an earlier Answer, and waits for its reply.
func (c *Client) One(ctx context.Context, member string, cmd Command) (Answer, error) {
	p, err := c.ask(ctx, command{Command: cmd, member: member})
	if err != nil {
		return Answer{}, err
	}
	return p.replies().Answers[0], nil
}

// ask returns at least one answer, or an error.
func (c *Client) ask(ctx context.Context, cmd command) (*poll, error) {
	body, err := json.Marshal(cmd)
	if err != nil {
		return nil, err
	}
	p := &poll{cmd: cmd, answers: map[string]answer{}, members: map[string]presence{}, disconnected: map[string]bool{}}
	p.request = message(kindCommand, cmp.Or(cmd.member, cmd.key, keyAll), body)
	p.request.User = c.link.user()
	p.request.ReplyTo = c.id
	p.request.CorrelationID = newID()
	if err = c.send(ctx, p.request); err == nil {
		err = c.collect(ctx, p)
	}
	if err != nil && cmd.On != "" && !errors.Is(err, ErrNobody) && !errors.Is(err, broker.ErrDenied) {
		err = fmt.Errorf("%w: %w", err, ErrUncertain)
	}
	return p, err
}

// collect receives replies until there is nothing more to wait for.
func (c *Client) collect(ctx context.Context, p *poll) error {
	patience := time.After(c.Patience)
	limit := time.After(commandTimeout + c.Patience)
	noReply := ErrNoReply
	if p.cmd.ForLeader {
		limit = time.After(confirmLimit + c.Patience)
		noReply = ErrNoLeader
	}
	check := time.After(firstCheck)
	for !p.over(patience == nil) {
		select {
		case d, ok := <-c.link.inbox.Deliveries():
			if !ok {
				return fmt.Errorf("%w%.0w", c.link.ended(c.link.inbox), ErrLost)
			}
			if d.CorrelationID == p.request.CorrelationID && !misrouted(d) {
				p.add(d.Body)
			}
			_ = c.link.inbox.Settle(d.Tag, broker.Ack) // without acks the broker would stop delivering
		case <-check:
			p.waited = max(firstCheck, 2*p.waited)
			check = time.After(p.waited)
			c.check(ctx, p)
		case <-patience:
			patience = nil
		case <-limit:
			if len(p.answers) > 0 {
				return nil
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	switch {
	case len(p.answers) > 0:
		return nil
	case p.disconnected[p.request.RoutingKey]:
		return ErrNobody
	}
	return fmt.Errorf("%w within %v", noReply, c.Patience)
}

// check handles the two causes of a missing reply that waiting does not solve.
func (c *Client) check(ctx context.Context, p *poll) {
	// An instance that has just been killed keeps its inbox for a moment, and stays a member for goneAfter.
	// One that loses its connection later may be frozen, and have the command.
	if p.waited <= ShortPatience {
		for _, key := range p.awaited() {
			err := c.send(ctx, message(kindProbe, key, nil))
			p.disconnected[key] = errors.Is(err, ErrNobody) && len(c.link.inbox.Deliveries()) == 0
		}
	}
	// During an election, all members ignore a command for the leader.
	if p.waited >= ShortPatience && p.cmd.ForLeader && p.cmd.Op != OpTrigger && len(p.answers) == 0 {
		_ = c.send(ctx, p.request) // the first one may still be answered
	}
}

func (c *Client) send(ctx context.Context, p *broker.Publication) error {
	ctx, cancel := context.WithTimeoutCause(ctx, c.Patience, fmt.Errorf("the broker has not confirmed the command within %v: %w", c.Patience, context.DeadlineExceeded))
	defer cancel()
	err := broker.PublishAndWait(ctx, c.link.Session, p)
	switch {
	case err == nil, missedSome(err):
		return nil
	case errors.Is(err, broker.ErrUnroutable):
		return ErrNobody
	case c.link.blocked():
		return ErrBlocked
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case broker.FaultOf(err) == broker.FaultLost && !errors.Is(err, broker.ErrRefused):
		return fmt.Errorf("send the command: %w%.0w", err, ErrLost) // %.0w wraps an error without printing it
	}
	return fmt.Errorf("send the command: %w", err)
}

// poll collects the replies to one command, by member id.
type poll struct {
	cmd          command
	request      *broker.Publication
	answers      map[string]answer
	members      map[string]presence // all members that any reply has listed
	disconnected map[string]bool     // the routing keys that reach no inbox
	waited       time.Duration       // until the latest check
}

func (p *poll) add(body []byte) {
	var a answer
	if json.Unmarshal(body, &a) != nil {
		return // the sender of an unreadable reply counts as not replying
	}
	maps.Copy(p.members, a.Members)
	if _, has := p.answers[a.ID]; !has || !a.Pending { // a fast result can arrive before the "pending" acknowledgement
		p.answers[a.ID] = a
	}
}

// over reports whether there is nothing more to wait for.
func (p *poll) over(patienceOver bool) bool {
	for _, a := range p.answers {
		if a.Pending {
			return false
		}
	}
	if len(p.answers) > 0 && len(p.members) == 0 && !p.hasOneReceiver() { // the number of receivers is unknown
		return p.waited >= ShortPatience
	}
	return patienceOver || len(p.awaited()) == 0
}

func (p *poll) hasOneReceiver() bool { return p.cmd.ForLeader || p.cmd.member != "" }

// awaited returns the routing keys of the receivers that may still acknowledge the command.
func (p *poll) awaited() (keys []string) {
	if len(p.answers) == 0 {
		keys = []string{p.request.RoutingKey}
	} else if !p.hasOneReceiver() {
		keys = slices.Collect(maps.Keys(p.members))
	}
	return slices.DeleteFunc(keys, func(key string) bool {
		_, answered := p.answers[key]
		return answered || p.disconnected[key]
	})
}

func (p *poll) silent() []Identity {
	all := []Identity{}
	for id, m := range p.members {
		if _, has := p.answers[id]; !has {
			all = append(all, m.Identity)
		}
	}
	return all
}

func (p *poll) replies() *Replies {
	r := &Replies{Silent: p.silent()}
	for _, a := range p.answers {
		if a.Pending {
			a.Error = "it received the command but did not report the result, so the command may still take effect"
		}
		r.Answers = append(r.Answers, a.Answer)
	}
	for _, m := range p.members {
		if m.Store != "" {
			r.Stores = append(r.Stores, m.Store)
		}
	}
	slices.SortFunc(r.Answers, func(a, b Answer) int { return a.compare(b.Identity) })
	slices.SortFunc(r.Silent, Identity.compare)
	return r
}

func (i Identity) compare(j Identity) int {
	return cmp.Or(cmp.Compare(i.Name, j.Name), cmp.Compare(i.PID, j.PID))
}
