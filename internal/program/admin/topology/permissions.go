package topology

import (
	"regexp"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// Permission holds the RabbitMQ permissions for one kind of user: three regular expressions that
// match the names of exchanges and queues.
type Permission struct {
	Identity  string `json:"identity"` // deployer, worker, producer or operator
	Configure string `json:"configure"`
	Write     string `json:"write"`
	Read      string `json:"read"`
	For       string `json:"for"` // what this kind of user is for
}

// deliverExchange is a regular expression for delayqueue.DeliverExchange, through which messages leave the
// delay queues.
const deliverExchange = `magne\.v1\.deliver`

// replyQueues is a regular expression for the queues on which a Go publisher receives replies.
const replyQueues = `magne\.v1\.reply\..+`

// nothing is a regular expression that matches no name.
const nothing = "^$"

// Permissions returns the minimal permissions that each kind of user needs for a topology. RabbitMQ
// calls the default exchange amq.default in permissions. A user that consumes a queue must also be
// able to publish to it, because retries and requeued messages are republished.
//
// With declare: passive, a worker needs no configure permission. It may bind its queues to the delay
// queues' exit exchange, which is how it makes sure that they are bound. It gets write permission on
// its dead-letter queues because RabbitMQ 4.2.7, 4.3.1 and later require some permission on a queue
// to check that it exists.
func Permissions(want []Object) []Permission {
	var exchanges, queues, dead, entries []string
	delays := false
	for _, o := range want {
		switch {
		case strings.HasPrefix(o.Name, "magne.v1.delay.") || o.Exchange == "magne.v1.deliver":
			delays = true
		case o.Kind == KindExchange:
			exchanges = append(exchanges, o.Name)
		case o.Kind == KindQueue && strings.HasPrefix(o.Name, amqp.DeadExchange+"."):
			dead = append(dead, o.Name)
		case o.Kind == KindQueue && (!strings.HasPrefix(o.Name, "magne.v1.") || o.Name == jobstore.Queue):
			queues = append(queues, o.Name)
		}
	}
	for _, name := range exchanges {
		if name != amqp.DeadExchange && !strings.HasPrefix(name, "magne.v1.") || name == EntryExchange {
			entries = append(entries, name)
		}
	}
	delay := map[bool][]string{true: {`magne\.v1\.delay\.[0-6]`}}[delays]
	waiting := map[bool][]string{true: {`magne\.v1\.delay\.[0-6]\.[1-9a-f]`}}[delays]
	locks := map[bool][]string{true: {`magne\.v1\.lock\.delay\..+`}}[delays]
	locks = append(locks, `magne\.v1\.lock\.queue\..+`) // see amqp.Admin.Lock
	exit := map[bool][]string{true: {deliverExchange}}[delays]
	bound := map[bool][]string{true: queues}[delays]
	all := pattern([]string{`magne\.v1\..+`}, slices.Concat(userNames(exchanges), queues))
	list := []Permission{
		{"deployer", all, or(all, regexp.QuoteMeta("amq.default")), all, "topology plan and apply; run with declare: create or match"},
		{"worker", nothing, pattern(delay, slices.Concat([]string{"amq.default", amqp.DeadExchange}, bound, dead)), pattern(exit, queues), "run with declare: passive or existing"},
		{"producer", nothing, pattern(delay, entries), nothing, "publish --exchange " + EntryExchange},
		{"operator", pattern(locks, nil), pattern(delay, []string{"amq.default", amqp.DeadExchange}), pattern(waiting, slices.Concat(queues, dead)), "dlq, queue peek and purge, delayed"},
	}
	if slices.Contains(queues, jobstore.Queue) { // dlq replay calls the job store
		operator := &list[len(list)-1]
		operator.Configure = or(operator.Configure, replyQueues)
		operator.Read = or(operator.Read, replyQueues)
	}
	if slices.ContainsFunc(want, func(o Object) bool { return o.OfFleet() }) {
		return withFleet(list)
	}
	return list
}

// userNames returns the names that lack the runtime's prefix "magne.v1.".
func userNames(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(n string) bool { return strings.HasPrefix(n, "magne.v1.") })
}

// pattern returns one regular expression that matches any of the patterns or literal names.
func pattern(patterns, names []string) string {
	all := slices.Clone(patterns)
	for _, n := range names {
		if q := regexp.QuoteMeta(n); !slices.Contains(all, q) {
			all = append(all, q)
		}
	}
	if len(all) == 0 {
		return nothing
	}
	return "^(" + strings.Join(all, "|") + ")$"
}
