package messages

import (
	"context"
	"errors"
	"math"
	"regexp"
	"strconv"
	"strings"

	"github.com/magne-actors/magne-actors/broker/amqp"
)

// The queue of another application may have a length limit. By default the broker then confirms each replayed
// event, and drops the queue's oldest message for it.

var errNoRoom = errors.New("would exceed its length limit, and drop other messages")

// difference matches the broker's refusal of a declaration, which names one argument and its value.
var difference = regexp.MustCompile(`inequivalent arg '([^']+)' .* current is (?:the value )?'([^']*)'`)

// maxDeclarations is more than the number of arguments that RabbitMQ compares.
const maxDeclarations = 20

// lengthLimit returns how many messages a queue takes before it drops some. AMQP cannot list a queue's arguments,
// so it learns them from refused declarations. It sees no policy, and nothing without the configure permission.
func lengthLimit(ctx context.Context, admin *amqp.Admin, queue string) int {
	spec := amqp.QueueSpec{Name: queue, Durable: true, Args: map[string]any{}}
	for range maxDeclarations {
		seen, err := admin.LookQueue(ctx, spec)
		if err != nil || !adoptDifference(&spec, seen.Words) { // publishing reports a lost connection
			break
		}
	}
	limit, limited := spec.Args["x-max-length"].(int64)
	overflow, _ := spec.Args["x-overflow"].(string)
	if !limited || strings.HasPrefix(overflow, "reject-publish") {
		return math.MaxInt
	}
	return int(limit)
}

// adoptDifference gives spec the value that a refusal names, and reports whether it names one.
func adoptDifference(spec *amqp.QueueSpec, refusal string) bool {
	match := difference.FindStringSubmatch(refusal)
	if match == nil {
		return false
	}
	name := match[1]
	value := match[2]
	switch number, err := strconv.ParseInt(value, 10, 64); {
	case name == "durable":
		spec.Durable = value == "true"
	case name == "auto_delete":
		spec.AutoDelete = value == "true"
	case name == "x-single-active-consumer":
		spec.Args[name] = value == "true"
	case err == nil:
		spec.Args[name] = number
	default:
		spec.Args[name] = value
	}
	return true
}

// hasRoom reports whether one more message fits into a queue. It asks for the length of a limited queue each time,
// because publishers and consumers change it. After one refusal, it refuses the rest without asking.
// It uses the client's context, because an interrupt would abort the connection that holds the dead letters.
func (r *replay) hasRoom(queue string) (bool, error) {
	c := r.client
	limit, known := r.limits[queue]
	if !known {
		limit = lengthLimit(c.ctx, c.admin, queue)
		r.limits[queue] = limit
	}
	if limit == math.MaxInt || limit == 0 {
		return limit > 0, nil
	}
	if err := r.mover.finish(nil, nil); err != nil { // the length may or may not include an unconfirmed copy
		return false, err
	}
	counts, err := c.admin.Queue(c.ctx, queue)
	if err != nil {
		return false, err
	}
	if r.opts.DryRun {
		counts.Ready += r.result.To[queue]
	}
	if counts.Ready >= limit {
		r.limits[queue] = 0
	}
	return counts.Ready < limit, nil
}
