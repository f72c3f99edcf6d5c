package topology

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/queuemode"
)

// State is the result of comparing a wanted object with the broker.
type State string

const (
	// Create means that the object is missing, and Apply creates it.
	Create State = "create"
	// Same means that the object exists as wanted.
	Same State = "same"
	// Differs means that the object exists with other arguments. Declaring it would fail with 406
	// PRECONDITION_FAILED, so `topology apply` does nothing until that is fixed.
	Differs State = "differs"
	// Accepted means that the object exists with other arguments, which declare: passive and existing allow.
	Accepted State = "accepted"
	// Forbidden means that the object is missing, and this user lacks the permission to create it.
	Forbidden State = "forbidden"
	// Unknown means that the object could not be checked. For example, AMQP cannot list bindings.
	// Apply declares such bindings again, which is harmless if they exist.
	Unknown State = "unknown"
)

// Facts holds what is known about the objects on a broker.
type Facts struct {
	// Exchanges and Queues hold the broker's reply for each wanted object, by name.
	Exchanges, Queues map[string]amqp.Seen
	// Refused holds the broker's error text for each object that this user may not create. Keys are
	// kind and name, such as "queue work".
	Refused map[string]string
	// Listed is the broker's list of objects, or nil if no API was available to list them.
	Listed *Listed
}

// Listed holds the objects that the management API or the embedded broker has listed.
type Listed struct {
	Objects []Object
	// Bindings is true if Objects includes the bindings.
	Bindings bool
}

// Difference is a property whose value on the broker is not the wanted one.
type Difference struct {
	Property string `json:"property"`
	Want     any    `json:"want"` // nil: not set
	Have     any    `json:"have"` // nil: not set
}

// Change is a wanted object and its state on the broker.
type Change struct {
	Object
	State State `json:"state"`
	// Why explains the state, with the broker's error text if there is one.
	Why         string       `json:"why,omitempty"`
	Differences []Difference `json:"differences,omitempty"`
	// Do tells the user how to fix the problem.
	Do string `json:"do,omitempty"`
	// Ready and Consumers count the waiting messages and the consumers of an existing queue.
	Ready     *int `json:"ready,omitempty"`
	Consumers *int `json:"consumers,omitempty"`
	// LacksLimit is true for a dead-letter queue on RabbitMQ that exists without its delivery limit.
	LacksLimit bool `json:"lacks_limit,omitempty"`
}

// Plan lists the wanted objects with their states, which decide what [Apply] does.
type Plan struct {
	Changes []Change `json:"changes"`
}

// Count returns how many changes have the state.
func (p *Plan) Count(s State) int {
	n := 0
	for i := range p.Changes {
		if p.Changes[i].State == s {
			n++
		}
	}
	return n
}

// Blocked reports whether the plan cannot be applied, because the broker would refuse part of it.
func (p *Plan) Blocked() bool { return p.Count(Differs)+p.Count(Forbidden) > 0 }

// NeedsDeadLetterPolicy reports whether a dead-letter queue has the default delivery limit of RabbitMQ 4, unless
// a policy lifts it. version is that of RabbitMQ.
func (p *Plan) NeedsDeadLetterPolicy(version string) bool {
	return !strings.HasPrefix(version, "3.") && slices.ContainsFunc(p.Changes, func(c Change) bool { return c.LacksLimit })
}

// Compare compares the wanted objects with the facts about a broker, and returns the plan.
func Compare(want []Object, f Facts) Plan {
	listed := map[string]*Object{}
	if f.Listed != nil {
		for i := range f.Listed.Objects {
			listed[f.Listed.Objects[i].id()] = &f.Listed.Objects[i]
		}
	}
	plan := Plan{Changes: make([]Change, 0, len(want))}
	for _, o := range want {
		have := listed[o.id()]
		var c Change
		switch o.Kind {
		case KindBinding:
			c = binding(o, have != nil, f.Listed != nil && f.Listed.Bindings)
		case KindExchange:
			c = existing(o, f.Exchanges[o.Name], have)
		default:
			seen := f.Queues[o.Name]
			c = existing(o, seen, have)
			c.LacksLimit = seen.LacksLimit || seen.Presence == amqp.Hidden && have != nil && lacksLimit(&o, have)
			if seen.Exists {
				c.Ready = &seen.Ready
				c.Consumers = &seen.Consumers
			}
		}
		if words, refused := f.Refused[o.id()]; refused && c.State == Create {
			c.State = Forbidden
			c.Why = words
			c.Do = fmt.Sprintf("apply it as a user whose configure permission matches %q: `magne-actors topology permissions` prints the commands", o.Name)
		}
		plan.Changes = append(plan.Changes, c)
	}
	plan.inferBindings()
	return plan
}

// inferBindings derives the state of each binding from the two objects that it connects. If either is
// forbidden, so is the binding. If either must be created, so must the binding.
func (p *Plan) inferBindings() {
	states := map[string]State{}
	for _, c := range p.Changes {
		states[c.id()] = c.State
	}
	for i := range p.Changes {
		c := &p.Changes[i]
		from := Object{Kind: KindExchange, Name: c.Exchange}
		to := Object{Kind: KindQueue, Name: c.Name}
		if c.ToExchange {
			to.Kind = KindExchange
		}
		ends := []State{states[from.id()], states[to.id()]}
		switch {
		case c.Kind != KindBinding || c.State != Unknown && c.State != Create:
		case slices.Contains(ends, Forbidden):
			c.State = Forbidden
			c.Why = ""
			c.Do = ""
		case c.State == Unknown && slices.Contains(ends, Create):
			c.State = Create
			c.Why = ""
			c.Do = ""
		}
	}
}

func binding(o Object, exists, known bool) Change {
	switch {
	case exists:
		return Change{Object: o, State: Same}
	case known && o.IsExit():
		return Change{Object: o, State: Create, Why: fmt.Sprintf("without this binding, retries and delayed messages for queue %s end in %s", o.Name, delayqueue.UndeliveredQueue)}
	case known:
		return Change{Object: o, State: Create}
	}
	return Change{
		Object: o, State: Unknown, Why: "AMQP cannot list bindings, and the management API is not available",
		Do: "`magne-actors topology apply` declares it again, which is harmless if it exists; set broker.management or --management to check it",
	}
}

// existing compares an exchange or queue with the broker. have is its entry in the broker's list, or
// nil.
func existing(o Object, seen amqp.Seen, have *Object) Change {
	c := Change{Object: o, Why: seen.Words}
	if have != nil {
		c.Differences = differences(&o, have)
	}
	switch seen.Presence {
	case amqp.Missing:
		c.State = Create
		c.Why = ""
	case amqp.Same:
		c.State = Same
		c.Why = ""
		c.Differences = nil // the broker accepts the declaration
	case amqp.Differs:
		c.State = Differs
	case amqp.Hidden:
		c.State = Unknown
		c.Do = "run this as a user whose configure permission matches its name, or set broker.management"
		if have != nil && len(c.Differences) > 0 {
			c.State = Differs
		} else if have != nil {
			c.State = Same
			c.Why = ""
			c.Do = ""
		}
	default:
		c.State = Unknown
		c.Why = "the broker was not asked"
	}
	if c.State == Differs && o.guessed {
		return Change{
			Object: o, State: Unknown, Why: "it exists, but the application has not reported which arguments it needs",
			Do: "run this command where the application can be imported, with the environment of its workers",
		}
	}
	if c.State == Differs && o.AsItIs {
		c.State = Accepted
	}
	if c.State == Differs {
		c.Do = remedy(&o, queuemode.ExistingPriorities(c.Why))
	}
	return c
}

// differences lists the properties in which want and have differ. Numbers are compared by value,
// whatever their Go type.
func differences(want, have *Object) []Difference {
	var all []Difference
	note := func(property string, w, h any) {
		if !equal(w, h) {
			all = append(all, Difference{Property: property, Want: w, Have: h})
		}
	}
	if want.Kind == KindExchange {
		note("type", want.Type, have.Type)
	}
	note("durable", want.Durable, have.Durable)
	names := slices.Sorted(maps.Keys(want.Args))
	for name := range maps.Keys(have.Args) {
		if _, both := want.Args[name]; !both {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	for _, name := range names {
		if name == "x-queue-type" && kind(want.Args) == kind(have.Args) {
			continue // the API reports x-queue-type even if the queue was declared without it
		}
		if name != deliveryLimit || !lacksLimit(want, have) {
			note(name, want.Args[name], have.Args[name])
		}
	}
	return all
}

const deliveryLimit = "x-delivery-limit"

// lacksLimit reports whether have is a dead-letter queue without the wanted delivery limit. It is used as it is.
func lacksLimit(want, have *Object) bool {
	return strings.HasPrefix(want.Name, amqp.DeadQueue("")) && want.Args[deliveryLimit] != nil && have.Args[deliveryLimit] == nil
}

// kind returns the queue type in args, which is "classic" by default.
func kind(args map[string]any) any {
	if k, set := args["x-queue-type"]; set {
		return k
	}
	return "classic"
}

// equal compares the JSON encodings of two values, so that int 100 equals float64 100.
func equal(a, b any) bool {
	x, errX := json.Marshal(a)
	y, errY := json.Marshal(b)
	return errX == nil && errY == nil && string(x) == string(y)
}

// remedy returns advice for a queue or exchange that exists with other arguments. Only the runtime's own
// objects may be deleted, because any other may belong to another application. priorities are those of the queue, if
// they are the difference.
func remedy(o *Object, priorities string) string {
	switch {
	case !strings.HasPrefix(o.Name, OwnPrefix) && priorities != "":
		return fmt.Sprintf("the priorities of a queue cannot change: set priorities: %s in pools.%s", priorities, strings.Join(o.Pools, " and pools."))
	case !strings.HasPrefix(o.Name, OwnPrefix) && o.Kind == KindQueue:
		return "to use this queue as it is, set declare: existing in pools." + strings.Join(o.Pools, " and pools.")
	case !strings.HasPrefix(o.Name, OwnPrefix):
		return fmt.Sprintf("to use this %s as it is, set declare: passive in pools.%s, and run `magne-actors topology apply`", o.Kind, strings.Join(o.Pools, " and pools."))
	case o.Kind == KindExchange:
		return fmt.Sprintf("an exchange cannot be changed: delete %q when nobody publishes to it, and apply again", o.Name)
	}
	return fmt.Sprintf("another program has declared it: delete it when it is empty (magne-actors queue delete %s), and apply again", o.Name)
}
