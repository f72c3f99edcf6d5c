package delayqueue

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

const (
	// Unit is the resolution of delays.
	Unit = 125 * time.Millisecond
	// Max is the longest delay that the delay queues can represent, 388 days.
	Max = (1<<(4*Levels) - 1) * Unit
	// MaxDelay is the longest delay that users may request, 366 days. The margin up to Max allows for
	// clock differences.
	MaxDelay = 366 * 24 * time.Hour
	// Levels is the number of hexadecimal digits in a delay. Each level has one exchange.
	Levels = 7

	// HeaderETA holds the due time of a delayed message, as RFC 3339 in UTC with milliseconds.
	HeaderETA = "x-magne-eta"
	// HeaderQueue names the destination queue of a delayed message.
	HeaderQueue = "x-magne-queue"
	// HeaderLead holds how many milliseconds before HeaderETA a message is meant to arrive.
	HeaderLead = "x-magne-lead"
	// HeaderCopies counts how often workers have republished a message.
	HeaderCopies = "x-magne-copies"
	// HeaderDeferred marks a message that fair queuing has deferred. The mark is valid only while it
	// equals HeaderCopies, so it becomes invalid if it is copied into a retry.
	HeaderDeferred = "x-magne-deferred"

	// ETAFormat is the layout of HeaderETA, for [time.Time.Format] in UTC.
	ETAFormat = "2006-01-02T15:04:05.000Z07:00"
)

const (
	base     = 16
	maxUnits = 1<<(4*Levels) - 1
	maxKey   = 255 // maximum bytes in a routing key, which is an AMQP short string
)

// Deferred reports whether the message with these headers was deferred by fair queuing.
func Deferred(headers map[string]any) bool {
	mark, marked := headers[HeaderDeferred].(int64)
	return marked && headers[HeaderCopies] == mark
}

// Route returns the exchange and routing key that deliver a message to queue after delay, rounded up
// to Unit. The delay is clamped to the range from 0 to Max. The queue's name must be [Routable].
func Route(delay time.Duration, queue string) (exchange, key string) {
	return route(units(delay), queue)
}

// RetryDelay rounds a delay up to two digits, so that the message waits in at most two queues.
// That adds less than a sixteenth, which keeps retries with jitter spread out.
func RetryDelay(delay time.Duration) time.Duration {
	u := units(delay)
	scale := 1
	for u > base*base*scale {
		scale *= base
	}
	return time.Duration(min((u+scale-1)/scale*scale, maxUnits)) * Unit
}

// units returns the delay in units, rounded up.
func units(delay time.Duration) int {
	delay = min(max(delay, 0), Max)
	return int((delay + Unit - 1) / Unit)
}

func route(u int, queue string) (exchange, key string) {
	var b strings.Builder
	level := 0
	for i := Levels - 1; i >= 0; i-- {
		digit := u >> (4 * i) % base
		if digit != 0 {
			level = max(level, i)
		}
		b.WriteString(strconv.FormatInt(int64(digit), base))
		b.WriteByte('.')
	}
	b.WriteString(queue)
	return DelayExchange(level), b.String()
}

// Parse returns the delay and the destination queue in a routing key from Route. ok is false for any
// other key.
func Parse(key string) (delay time.Duration, queue string, ok bool) {
	const digits = 2 * Levels
	if len(key) <= digits {
		return 0, "", false
	}
	u := 0
	for i := 0; i < digits; i += 2 {
		digit := strings.IndexByte("0123456789abcdef", key[i])
		if digit < 0 || key[i+1] != '.' {
			return 0, "", false
		}
		u = u*base + digit
	}
	return time.Duration(u) * Unit, key[digits:], true
}

// ErrName means that a queue's name cannot be used in the routing key of a delayed message.
var ErrName = errors.New("the queue's name cannot be used for delayed messages")

// Routable returns an error that wraps [ErrName] if messages for the named queue cannot be delayed.
// The name becomes part of a topic binding key, so it must be short enough, and none of its
// dot-separated words may be empty or a wildcard (* or #).
func Routable(queue string) error {
	const longest = maxKey - 2*Levels
	if queue == "" {
		return fmt.Errorf("%w: it is empty", ErrName)
	}
	if len(queue) > longest {
		return fmt.Errorf("%w: %q has %d bytes, at most %d are possible", ErrName, queue[:longest]+"...", len(queue), longest)
	}
	for word := range strings.SplitSeq(queue, ".") {
		switch word {
		case "":
			return fmt.Errorf("%w: %q begins or ends with a dot or has two in a row", ErrName, queue)
		case "*", "#":
			return fmt.Errorf("%w: %q has the word %s, which is a wildcard in a routing key", ErrName, queue, word)
		}
	}
	return nil
}
