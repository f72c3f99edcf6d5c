package redelivery

import (
	"fmt"
	"hash/maphash"
	"strings"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
)

// Key identifies one intended run of a message. Redeliveries have the same key, and a retry or a
// replay has a different one. The zero value means that the message has no key.
type Key struct {
	ID                       string // the message-id
	Attempt, Copies, Replays int32
	Depth                    int32 // see job.HeaderDepth
}

// Sum hashes the body, properties and headers that the publisher set. Deliveries with equal keys and
// different sums are different messages from a publisher that reuses ids.
func Sum(seed maphash.Seed, d *broker.Delivery) uint64 {
	h := maphash.Bytes(seed, d.Body)
	p := &d.Properties
	for i, s := range [...]string{
		p.Type, p.CorrelationID, p.ContentType, p.ContentEncoding, p.ReplyTo, p.AppID, p.User, p.Expiration,
	} {
		if s != "" {
			h = mix(h, uint64(i), maphash.String(seed, s))
		}
	}
	if !p.Timestamp.IsZero() {
		h = mix(h, 8, uint64(p.Timestamp.Unix())) // AMQP has seconds
	}
	if p.Priority != 0 {
		h = mix(h, 9, uint64(p.Priority))
	}
	if sum := sumOfHeaders(seed, d.Headers); sum != 0 { // 0 if only the broker has set headers
		h = mix(h, 10, sum)
	}
	return h
}

// sumOfHeaders hashes the headers that neither the broker nor republishing has added, in any order.
func sumOfHeaders(seed maphash.Seed, headers map[string]any) (sum uint64) {
	for name, value := range headers {
		if !ByBroker(name) && !byRepublishing(name) {
			sum += mixField(seed, maphash.String(seed, name), value)
		}
	}
	return sum
}

// byRepublishing reports whether the header can change when a message is republished without having
// run, either directly or through the delay queues.
func byRepublishing(name string) bool {
	switch name {
	case broker.HeaderReturns, broker.HeaderSuspect,
		delayqueue.HeaderETA, delayqueue.HeaderQueue, delayqueue.HeaderLead, delayqueue.HeaderDeferred:
		return true
	}
	return false
}

func mixField(seed maphash.Seed, h uint64, value any) uint64 {
	switch v := value.(type) {
	case nil:
		return mix(h, 0, 0)
	case string:
		return mix(h, 1, maphash.String(seed, v))
	case []byte:
		return mix(h, 2, maphash.Bytes(seed, v))
	case bool, int8, uint8, int16, uint16, int32, uint32, int64:
		return mix(h, 3, maphash.Comparable(seed, v))
	case []any:
		for _, element := range v {
			h = mixField(seed, h, element)
		}
		return mix(h, 5, uint64(len(v)))
	default: // floats, times and tables are rare; hashing their text also makes NaN equal to itself
		return mix(h, 4, maphash.String(seed, fmt.Sprint(v)))
	}
}

// ByBroker reports whether the broker writes the header, so that it can differ between deliveries of
// one message.
func ByBroker(name string) bool {
	if len(name) < 2 || name[0]|0x20 != 'x' || name[1] != '-' {
		return false
	}
	name = strings.ToLower(name)
	switch name {
	case "x-death", "x-delivery-count", "x-acquired-count":
		return true
	}
	return strings.HasPrefix(name, "x-first-death-") || strings.HasPrefix(name, "x-last-death-")
}

// mix folds a field's number and value into the hash h. The multipliers are arbitrary odd constants.
func mix(h, field, value uint64) uint64 {
	h ^= value + field*0x9e3779b97f4a7c15
	h *= 0xff51afd7ed558ccd
	return h ^ h>>32
}
