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

// Patience is how long a client waits for an instance to acknowledge a command.
const Patience = 2 * time.Second

// Errors of a Client.
var (
	ErrNobody   = errors.New("no instance of a fleet answers")
	ErrNoLeader = fmt.Errorf("the leader of the fleet has not answered within %v", Patience)
)

// Client sends commands to a fleet, one at a time.
type Client struct {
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
	c := &Client{link: l, id: newID()}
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

// All sends a command to every instance and waits for all replies. It waits up to Patience for an
// instance to acknowledge the command, and up to a minute for the result.
func (c *Client) All(ctx context.Context, cmd Command) (*Replies, error) {
	p, err := c.ask(ctx, command{Command: cmd})
	if err != nil {
		return nil, err
	}
	if len(p.answers) == 0 {
		return nil, ErrNobody
	}
	return p.replies(), nil
}

// Leader sends a command to the leader and waits for its reply.
func (c *Client) Leader(ctx context.Context, cmd Command) (Answer, error) {
	p, err := c.ask(ctx, command{Command: cmd, ForLeader: true})
	if err != nil {
		return Answer{}, err
	}
	if len(p.answers) == 0 {
		return Answer{}, ErrNoLeader
	}
	return p.replies().Answers[0], nil
}

// One sends a command to the member with the ID of an earlier Answer, and waits for its reply.
func (c *Client) One(ctx context.Context, member string, cmd Command) (Answer, error) {
	p, err := c.ask(ctx, command{Command: cmd, member: member})
	if err != nil {
		return Answer{}, err
	}
	if len(p.answers) == 0 {
		return Answer{}, errors.New("the instance has stopped answering")
	}
	return p.replies().Answers[0], nil
}

func (c *Client) ask(ctx context.Context, cmd command) (*poll, error) {
	id := newID()
	if err := c.send(ctx, cmd, id); err != nil {
		return nil, err
	}
	p := &poll{answers: map[string]answer{}, members: map[string]presence{}}
	patience := time.After(Patience)
	limit := time.After(commandTimeout + Patience)
	if cmd.ForLeader {
		limit = time.After(confirmLimit + Patience)
	}
	if cmd.member != "" { // it is known to exist, and may be busy
		patience = time.After(confirmLimit)
	}
	for !p.over(cmd.ForLeader || cmd.member != "", patience == nil) {
		select {
		case d, ok := <-c.link.inbox.Deliveries():
			if !ok {
				return nil, fmt.Errorf("the command was sent, and may have been carried out: %w", c.link.ended(c.link.inbox))
			}
			if d.CorrelationID == id && !misrouted(d) {
				p.add(d.Body)
			}
			_ = c.link.inbox.Settle(d.Tag, broker.Ack) // without acks the broker would stop delivering
		case <-patience:
			patience = nil
		case <-limit:
			return p, nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	return p, nil
}

func (c *Client) send(ctx context.Context, cmd command, id string) error {
	body, err := json.Marshal(cmd)
	if err != nil {
		return err
	}
	p := message(kindCommand, cmp.Or(cmd.member, cmd.key, keyAll), body)
	p.User = c.link.user()
	p.ReplyTo = c.id
	p.CorrelationID = id
	ctx, cancel := context.WithTimeout(ctx, beat)
	defer cancel()
	switch err = broker.PublishAndWait(ctx, c.link.Session, p); {
	case err == nil, missedSome(err):
		return nil
	case errors.Is(err, broker.ErrUnroutable):
		return ErrNobody
	case c.link.blocked():
		return errors.New("the broker blocks publishers (memory or disk alarm), and may pass the command on when that ends")
	}
	return fmt.Errorf("send the command: %w", err)
}

// poll collects the replies to one command, by member id.
type poll struct {
	answers map[string]answer
	members map[string]presence // all members that any reply has listed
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
func (p *poll) over(oneIsEnough, patienceOver bool) bool {
	for _, a := range p.answers {
		if a.Pending {
			return false
		}
	}
	return patienceOver || oneIsEnough && len(p.answers) > 0 || len(p.members) > 0 && len(p.silent()) == 0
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
			a.Error = "it received the command but did not report the result"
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
