package ladder

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

const (
	// Unit is the step in which delays are counted.
	Unit = 125 * time.Millisecond
	// Max is the longest delay, 388 days.
	Max = (1<<(4*Levels) - 1) * Unit
	// MaxDelay is the longest delay that people may ask for: a leap year, which may be
	// as much longer as their clocks are wrong.
	MaxDelay = 366 * 24 * time.Hour
	// Levels is the number of digits of a delay, and of exchanges of the ladder.
	Levels = 7

	// HeaderETA is the header of a delayed message that says when it is due: RFC 3339
	// in UTC with milliseconds.
	HeaderETA = "x-magne-eta"
	// HeaderQueue is the header of a delayed message that names the queue it is for.
	HeaderQueue = "x-magne-queue"
	// HeaderCopies counts how often a worker has published a message again.
	HeaderCopies = "x-magne-copies"
	// HeaderDeferred marks a message that fair queuing has deferred. It has the value of
	// HeaderCopies, so the mark stops counting when an older release keeps it in a retry.
	HeaderDeferred = "x-magne-deferred"

	// ETAFormat is how HeaderETA is written, for [time.Time.Format] in UTC.
	ETAFormat = "2006-01-02T15:04:05.000Z07:00"
)

const (
	base     = 16
	maxUnits = 1<<(4*Levels) - 1
	maxKey   = 255 // bytes of an AMQP short string
)

// Deferred reports whether fair queuing has published the message with these headers.
func Deferred(headers map[string]any) bool {
	mark, marked := headers[HeaderDeferred].(int64)
	return marked && headers[HeaderCopies] == mark
}

// Route returns where to publish a message that shall arrive in queue after delay,
// rounded up to Unit. A delay of 0 or less arrives at once, one beyond Max after Max.
// The name of the queue must be [Routable].
func Route(delay time.Duration, queue string) (exchange, key string) {
	return route(units(delay), queue)
}

// RetryDelay rounds a delay up to two digits, so that the message waits in at most two queues.
// That adds less than a sixteenth, which keeps retries with jitter spread out.
func RetryDelay(delay time.Duration) time.Duration {
	u, scale := units(delay), 1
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

// Parse takes a routing key of the ladder apart. ok is false when it is none.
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

// ErrName: a queue's name cannot be part of a routing key of the ladder.
var ErrName = errors.New("the queue's name does not fit a delay")

// Routable returns an error that wraps [ErrName] when messages for a queue of that
// name cannot be delayed: its name is compared word by word, where a * or a # would
// stand for other words.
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
			return fmt.Errorf("%w: %q has the word %s, which stands for other words in a routing key", ErrName, queue, word)
		}
	}
	return nil
}
