package doctor

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/program/admin/topology"
)

// This file checks the queues, exchanges and bindings that pools share with other applications.

const deadLetterExchange = "x-dead-letter-exchange"

// These match the broker's refusal of a declaration, which names only the first difference.
var (
	hasDeadLetterExchange = regexp.MustCompile(`arg 'x-dead-letter-exchange' .* current is (?:the value )?'([^']*)'`)
	isNotDurable          = regexp.MustCompile(`arg 'durable' .* current is 'false'`)
	isAutoDelete          = regexp.MustCompile(`arg 'auto_delete' .* current is 'true'`)
)

func (o *findings) existing(f *Facts) {
	for i := range f.Objects {
		c := &f.Objects[i]
		o.notDurable(f, c)
		at := slices.IndexFunc(f.Pools, func(p Pool) bool { return p.Queue == c.Name })
		if c.Kind != topology.KindQueue || at < 0 {
			continue
		}
		p := &f.Pools[at]
		o.stream(f, c, p)
		if slices.Contains(f.AutoDelete, c.Name) {
			o.add(Warning, "auto_delete", pathOf(c), newQueue,
				"queue %s is an auto-delete queue: the broker deletes it with its messages when its last consumer stops or is paused", c.Name)
		}
		if !slices.Contains(frameworks(), p.Codec) { // the frameworks do use a queue's dead-letter exchange
			o.bypassedExchange(f, c)
		}
		if p.Exchange != "" && f.API != nil {
			o.bindings(f, p)
		}
	}
}

const newQueue = "give the pool a new queue with declare: create, and this queue's exchange and keys in exchange"

// findAutoDelete sets f.AutoDelete.
func (f *Facts) findAutoDelete(ctx context.Context, a *amqp.Admin) error {
	for i := range f.Objects {
		c := &f.Objects[i]
		if c.Kind != topology.KindQueue || c.State != topology.Accepted {
			continue
		}
		refusal := c.Why
		if isNotDurable.MatchString(refusal) { // the broker compares that property first
			seen, err := a.LookQueue(ctx, amqp.QueueSpec{Name: c.Name, Args: c.Args})
			if err != nil {
				return err
			}
			refusal = seen.Words
		}
		if q := f.API.queue(c.Name); q != nil && q.AutoDelete || isAutoDelete.MatchString(refusal) {
			f.AutoDelete = append(f.AutoDelete, c.Name)
		}
	}
	return nil
}

// stream reports a pool whose queue is a stream. Only a stream names its type when the permission to read it is tested.
func (o *findings) stream(f *Facts, c *topology.Change, p *Pool) {
	q := f.API.queue(c.Name)
	namesType := func(r Right) bool { return r.Name == c.Name && strings.Contains(r.Words, "rabbit_stream_queue") }
	isStream := q != nil && q.Type == "stream" || slices.ContainsFunc(f.Rights, namesType)
	switch {
	case isStream && p.Declare == "existing":
		o.add(Error, "stream", pathOf(c), newQueue, "queue %s is a stream, which declare: existing refuses", c.Name)
	case isStream:
		o.add(Warning, "stream", pathOf(c), newQueue,
			"queue %s is a stream: the pool skips all that is published while it is stopped or paused, and the stream's other readers get its retries", c.Name)
	}
}

// notDurable warns about an object that the broker may forget, and that no pool declares again.
func (o *findings) notDurable(f *Facts, c *topology.Change) {
	listed := slices.ContainsFunc(c.Differences, func(d topology.Difference) bool { return d.Property == "durable" && c.Durable })
	if c.State != topology.Accepted || !listed && !isNotDurable.MatchString(c.Why) {
		return
	}
	then := "and then run `magne-actors topology apply`, which restores"
	if f.hasMode(c, "existing") {
		then = "and the pool then restores"
	}
	o.add(Warning, "not_durable", pathOf(c), "after each restart of the broker, let its application declare it, "+then+" the bindings in the pool's exchange setting",
		"%s %s is not durable: a restart of the broker can remove it and its bindings, and the pool then receives nothing from it", c.Kind, c.Name)
}

// bypassedExchange warns that failures do not reach the dead-letter exchange that someone has given a queue.
func (o *findings) bypassedExchange(f *Facts, c *topology.Change) {
	dead := amqp.DeadQueue(c.Name)
	do := "let the alerts for failed messages watch the queue " + dead
	for _, s := range f.deadLetterExchanges(c) {
		if name, isSet := s.value.(string); isSet && name != amqp.DeadExchange {
			o.add(Warning, "dead_letter_exchange", pathOf(c), do,
				"queue %s has the dead-letter exchange %q, by %s, but failed jobs and events bypass it and go to the queue %s", c.Name, name, s.by, dead)
			return
		}
	}
	if c.State == topology.Accepted && (f.API == nil || !f.API.PoliciesKnown) {
		o.add(Unknown, "dead_letter_exchange", pathOf(c), "if it has one, "+do,
			"queue %s may have its own dead-letter exchange, which failed jobs and events would bypass", c.Name)
	}
}

// deadLetterExchanges returns what is known about the dead-letter exchange in a queue's arguments, and in its policy.
func (f *Facts) deadLetterExchanges(c *topology.Change) []setting {
	const key = "dead-letter-exchange"
	argument := setting{by: byArgument + key}
	kind, _ := c.Args[queueType].(string)
	if q := f.API.queue(c.Name); q != nil {
		argument.value = q.Arguments[deadLetterExchange]
		kind = q.Type
	} else if match := hasDeadLetterExchange.FindStringSubmatch(c.Why); match != nil {
		argument.value = match[1]
	} else if c.State != topology.Accepted && c.State != topology.Differs {
		argument.value = c.Args[deadLetterExchange]
	}
	if f.API == nil {
		return []setting{argument}
	}
	policy, _ := effective(f.API.Policies, c.Name, kind) // findings.policies reports an invalid pattern
	return []setting{argument, settings(kind, nil, policy)[key]}
}

// bindings compares the bindings of a pool's queue with the configuration.
func (o *findings) bindings(f *Facts, p *Pool) {
	path := "pools." + p.Name + ".exchange"
	for i := range f.Objects {
		c := &f.Objects[i]
		isMissing := c.Name == p.Queue && c.Exchange == p.Exchange && c.State == topology.Create
		if isMissing && !declared(f, c) && !slices.ContainsFunc(f.API.Bindings, func(b topology.Object) bool { return f.sameBinding(&b, &c.Object) }) {
			o.add(Warning, "bindings", path, "run `magne-actors topology apply`", "queue %s is not bound to exchange %s with key %q", c.Name, c.Exchange, c.Key)
		}
	}
	var extra []string
	for i := range f.API.Bindings {
		b := &f.API.Bindings[i]
		if b.Name != p.Queue || b.Exchange == "" || isOwn(b.Exchange) {
			continue
		}
		if !slices.ContainsFunc(f.Objects, func(c topology.Change) bool { return f.sameBinding(b, &c.Object) }) {
			extra = append(extra, fmt.Sprintf("exchange %s with key %q", b.Exchange, b.Key))
		}
	}
	if len(extra) > 0 {
		o.add(Warning, "bindings", path, "if the pool should not receive those messages, unbind the queue in RabbitMQ's management UI",
			"queue %s has bindings that are not in the configuration: %s", p.Queue, strings.Join(extra, ", "))
	}
}

// sameBinding reports whether two bindings route the same messages. A fanout exchange ignores the key.
func (f *Facts) sameBinding(a, b *topology.Object) bool {
	if a.Name != b.Name || a.Exchange != b.Exchange {
		return false
	}
	return a.Key == b.Key || slices.ContainsFunc(f.Objects, func(c topology.Change) bool { return c.Name == a.Exchange && c.Type == "fanout" })
}
