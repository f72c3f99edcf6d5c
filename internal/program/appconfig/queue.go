package appconfig

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/task/codec"
)

// Queue is a queue that the application consumes.
type Queue struct {
	Name     string   `json:"name"`
	Topology Topology `json:"topology"`
}

// Topology holds the declarations that the framework's own worker sends before it consumes a queue.
type Topology broker.Topology

// UnmarshalJSON keeps whole numbers in arguments as integers, because RabbitMQ checks their type.
func (t *Topology) UnmarshalJSON(text []byte) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	errs := []error{d.Decode((*broker.Topology)(t))}
	convert := func(args map[string]any) {
		_, err := ConvertNumbers(args)
		errs = append(errs, err)
	}
	for _, x := range t.Exchanges {
		convert(x.Args)
	}
	for i := range t.Queues {
		convert(t.Queues[i].Args)
	}
	for _, b := range t.Bindings {
		convert(b.Args)
	}
	return errors.Join(errs...)
}

// ConvertNumbers prepares decoded JSON for use as an argument of a queue. It replaces each json.Number with an int64
// if possible, and otherwise with a float64. Maps and lists are changed in place.
func ConvertNumbers(value any) (_ any, err error) {
	switch v := value.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n, nil
		}
		return v.Float64()
	case map[string]any:
		for key := range v {
			if v[key], err = ConvertNumbers(v[key]); err != nil {
				return nil, err
			}
		}
	case []any:
		for i := range v {
			if v[i], err = ConvertNumbers(v[i]); err != nil {
				return nil, err
			}
		}
	}
	return value, nil
}

// Declarations holds what applications declare for their queues. The zero value is empty.
type Declarations struct {
	queues map[string]declared
}

type declared struct {
	framework string
	topology  broker.Topology
	delays    broker.Topology
}

// Add adds the queues of an application. If several applications know a queue, the one that has it
// in own counts.
func (d *Declarations) Add(a *App, own []string) {
	if d.queues == nil {
		d.queues = map[string]declared{}
	}
	for _, q := range a.Queues {
		if _, known := d.queues[q.Name]; !known || slices.Contains(own, q.Name) {
			d.queues[q.Name] = declared{a.Framework, broker.Topology(q.Topology), broker.Topology(a.Delays)}
		}
	}
}

// LeftToApp reports whether magne.yaml says nothing about how to declare q, the queue of a pool with
// that codec.
func LeftToApp(q *broker.Queue, codecName string) bool {
	return reflect.DeepEqual(*q, (&config.Pool{Queue: q.Name, Codec: codecName}).BrokerQueue())
}

// Apply returns q, the queue of a pool with that codec, as its application declares it. What magne.yaml
// says about the queue takes precedence. q is unchanged if no application is known to have it, or if
// the pool does not create its queue.
func (d *Declarations) Apply(q broker.Queue, codecName string) broker.Queue {
	name := q.Name
	isDramatiq := codecName == (codec.Dramatiq{}).Name()
	if isDramatiq {
		name = strings.TrimSuffix(name, ".DQ")
	}
	app, found := d.queues[name]
	if !found || app.framework != codecName || q.Declare != broker.DeclareCreate {
		return q
	}
	t := broker.Topology{Exchanges: slices.Clone(app.topology.Exchanges), Queues: slices.Clone(app.topology.Queues), Bindings: slices.Clone(app.topology.Bindings)}
	if LeftToApp(&q, codecName) {
		theirs := cmp.Or(findQueue(&t, q.Name), &broker.Queue{Durable: true}) // an administrator may have created it
		q.Durable = theirs.Durable
		q.Args = theirs.Args
		q.Exchange = ""
	} else {
		addQueue(&t, q)
	}
	if findQueue(&t, q.Dead.Name) == nil {
		addQueue(&t, *q.Dead)
	}
	addMissing(&t, app.delays)
	if isDramatiq {
		q.Dead = deadRoute(&t, &q, name)
	}
	q.Topology = &t
	return q
}

// AcceptExisting returns q, the queue of a pool whose application has not reported it. If magne.yaml says
// nothing about the queue, the codec's defaults are only a guess, so an existing queue is used as it is.
func AcceptExisting(q broker.Queue, codecName string) broker.Queue {
	if LeftToApp(&q, codecName) {
		return asItExists(q)
	}
	return q
}

// asItExists returns q as a declaration that accepts an existing queue with other arguments.
func asItExists(q broker.Queue) broker.Queue {
	t := new(broker.Topology)
	addQueue(t, q)
	addQueue(t, *q.Dead)
	q.Topology = t
	return q
}

func findQueue(t *broker.Topology, name string) *broker.Queue {
	if i := slices.IndexFunc(t.Queues, func(q broker.Queue) bool { return q.Name == name }); i >= 0 {
		return &t.Queues[i]
	}
	return nil
}

// addQueue adds q with its exchange and binding to t, in place of any objects with the same names.
func addQueue(t *broker.Topology, q broker.Queue) {
	others := slices.DeleteFunc(t.Queues, func(other broker.Queue) bool { return other.Name == q.Name })
	t.Queues = slices.Insert(others, 0, broker.Queue{Name: q.Name, Durable: q.Durable, Args: q.Args})
	if q.Exchange != "" {
		t.Exchanges = append(slices.DeleteFunc(t.Exchanges, func(x broker.Exchange) bool { return x.Name == q.Exchange }), q.Source())
		for _, key := range append([]string{q.BindingKey()}, q.MoreKeys...) {
			t.Bindings = append(t.Bindings, broker.Binding{Exchange: q.Exchange, Key: key, Queue: q.Name})
		}
	}
}

// addMissing adds the objects of more that t does not have yet.
func addMissing(t *broker.Topology, more broker.Topology) {
	for _, x := range more.Exchanges {
		if !slices.ContainsFunc(t.Exchanges, func(other broker.Exchange) bool { return other.Name == x.Name }) {
			t.Exchanges = append(t.Exchanges, x)
		}
	}
	for _, q := range more.Queues {
		if findQueue(t, q.Name) == nil {
			t.Queues = append(t.Queues, q)
		}
	}
	for _, b := range more.Bindings {
		if !slices.ContainsFunc(t.Bindings, func(other broker.Binding) bool { return reflect.DeepEqual(other, b) }) {
			t.Bindings = append(t.Bindings, b)
		}
	}
}

// deadRoute returns the dead-letter queue of a Dramatiq queue. If the application has bound it to a
// dead-letter exchange of its own, dead letters are published to that exchange, so that each of its
// queues gets one copy. key is the routing key of the queue's messages.
func deadRoute(t *broker.Topology, q *broker.Queue, key string) *broker.Queue {
	dead := *q.Dead
	exchange, _ := q.Args["x-dead-letter-exchange"].(string)
	if slices.ContainsFunc(t.Bindings, func(b broker.Binding) bool { return b.Exchange == exchange && b.Queue == dead.Name }) {
		own, _ := q.Args["x-dead-letter-routing-key"].(string)
		dead.Exchange = exchange
		dead.Key = cmp.Or(own, key)
	}
	return &dead
}
