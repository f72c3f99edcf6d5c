package amqp

import (
	"fmt"
	"maps"
	"math"
	"strings"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
)

const (
	maxShort = 255 // maximum bytes in an AMQP short string: names, keys and most properties
	// maxTableBytes limits the size of the encoded headers. Together with the other properties they
	// must fit in one frame, which RabbitMQ limits to 128 KiB.
	maxTableBytes = 96 << 10
	// amqp091-go closes the connection if it receives headers that exceed these limits.
	maxDepth    = 32   // nesting depth of tables and arrays, not counting the header table itself
	maxElements = 8192 // elements in one table or array
)

// fromTable converts a received table in place to the types that package broker uses: nested tables
// become map[string]any.
func fromTable(t amqp091.Table) map[string]any {
	for k, v := range t {
		switch v := v.(type) {
		case amqp091.Table, []any:
			t[k] = fromField(v)
		}
	}
	return t
}

func fromField(v any) any {
	switch v := v.(type) {
	case amqp091.Table:
		return fromTable(v)
	case []any:
		for i := range v {
			v[i] = fromField(v[i])
		}
	}
	return v
}

// toTable copies m into a table that amqp091-go can encode. It returns an error for values that AMQP
// cannot represent, and for tables that would make the broker close the connection.
func toTable(m map[string]any) (amqp091.Table, error) {
	if len(m) == 0 {
		return nil, nil
	}
	var e encoder
	t, err := e.table(m, 0)
	if err == nil && e.bytes > maxTableBytes {
		err = fmt.Errorf("the table has %d bytes, and the limit is %d", e.bytes, maxTableBytes)
	}
	return t, err
}

// encoder converts fields and computes an upper bound for their encoded size.
type encoder struct{ bytes int }

func fits(elements, depth int) error {
	switch {
	case depth > maxDepth:
		return fmt.Errorf("nested deeper than %d", maxDepth)
	case elements > maxElements:
		return fmt.Errorf("more than %d elements", maxElements)
	}
	return nil
}

func (e *encoder) table(m map[string]any, depth int) (amqp091.Table, error) {
	if err := fits(len(m), depth); err != nil {
		return nil, err
	}
	t := make(amqp091.Table, len(m))
	for k, v := range m {
		if len(k) > maxShort {
			return nil, fmt.Errorf("key of %d bytes is too long", len(k))
		}
		e.bytes += len(k) + 1
		field, err := e.field(v, depth)
		if err != nil {
			return nil, fmt.Errorf("%q: %w", k, err)
		}
		t[k] = field
	}
	return t, nil
}

func (e *encoder) array(a []any, depth int) ([]any, error) {
	if err := fits(len(a), depth); err != nil {
		return nil, err
	}
	out := make([]any, len(a))
	for i, v := range a {
		field, err := e.field(v, depth)
		if err != nil {
			return nil, fmt.Errorf("[%d]: %w", i, err)
		}
		out[i] = field
	}
	return out, nil
}

func (e *encoder) field(v any, depth int) (any, error) {
	e.bytes += 9 // type and the largest number, or a length
	switch v := v.(type) {
	case nil, bool, int8, uint8, int16, uint16, int32, uint32, int64, float32, float64, time.Time, amqp091.Decimal:
		return v, nil
	case int:
		return fitInt(int64(v)), nil
	case uint:
		return fitUint(uint64(v))
	case uint64:
		return fitUint(v)
	case string:
		e.bytes += len(v)
		return v, nil
	case []byte:
		e.bytes += len(v)
		return v, nil
	case map[string]any:
		return e.table(v, depth+1)
	case amqp091.Table:
		return e.table(v, depth+1)
	case []any:
		return e.array(v, depth+1)
	case []string:
		a := make([]any, len(v))
		for i := range v {
			a[i] = v[i]
		}
		return e.array(a, depth+1)
	}
	return nil, fmt.Errorf("AMQP has no type for a %T", v)
}

// fitInt returns v as an int32 if it fits, and as an int64 otherwise. amqp091-go would encode any int
// in 32 bits, whatever its value.
func fitInt(v int64) any {
	if v >= math.MinInt32 && v <= math.MaxInt32 {
		return int32(v)
	}
	return v
}

func fitUint(v uint64) (any, error) {
	if v > math.MaxInt64 {
		return nil, fmt.Errorf("%d does not fit in a signed 64-bit integer", v)
	}
	return fitInt(int64(v)), nil
}

// delayExchanges is the name prefix of the delay exchanges and delay queues.
const delayExchanges = "magne.v1.delay."

// normalPriority is the highest priority that a quorum queue of RabbitMQ 4.0 to 4.2 treats as normal
// and not as high.
const normalPriority = 4

// priorityFor returns the priority to publish a message with. It caps the priority of delayed
// messages on RabbitMQ 4.0 to 4.2. There a quorum queue has two internal queues, normal and high, and
// messages expire only at the head. A waiting high-priority message would hold up normal messages
// that are already due.
func priorityFor(exchange string, priority uint8, server amqp091.Table) uint8 {
	if !strings.HasPrefix(exchange, delayExchanges) { // checked first, because comparing versions allocates
		return priority
	}
	product, _ := server["product"].(string)
	version, _ := server["version"].(string)
	if product == rabbitMQ && atLeast(version, [2]int{4, 0}) && !atLeast(version, [2]int{4, 3}) {
		return min(priority, normalPriority)
	}
	return priority
}

// headerPriority holds the priority of a message that priorityFor has lowered.
const headerPriority = "x-magne-priority"

// setPriority changes the priority of a message, and notes the original one for restorePriority.
func setPriority(out *amqp091.Publishing, priority uint8) {
	if priority == out.Priority {
		return
	}
	headers := amqp091.Table{}
	maps.Copy(headers, out.Headers)
	headers[headerPriority] = int64(out.Priority)
	out.Headers = headers
	out.Priority = priority
}

// restorePriority gives a delivery the priority that it had before it went through the delay queues.
func restorePriority(d *broker.Delivery) {
	if d.Priority != normalPriority {
		return
	}
	if original, ok := d.Headers[headerPriority].(int64); ok && original > normalPriority && original <= math.MaxUint8 {
		d.Priority = uint8(original)
		delete(d.Headers, headerPriority)
	}
}

// fitsFrame returns an error if the properties exceed the frame size of a broker with a low
// frame_max, which would close the connection. With the default frame_max, the maxTableBytes check is
// sufficient.
func fitsFrame(p *broker.Properties, frame int) error {
	if frame >= maxFrame {
		return nil
	}
	var e encoder
	if _, err := e.table(p.Headers, 0); err != nil {
		return fmt.Errorf("%w: headers: %w", broker.ErrInvalid, err)
	}
	const fixed = 64 // bytes for the class, size, flags, length prefixes and numeric properties
	size := fixed + e.bytes
	for _, s := range [...]string{p.ContentType, p.ContentEncoding, p.MessageID, p.CorrelationID, p.Type, p.ReplyTo, p.Expiration, p.AppID, p.User} {
		size += len(s)
	}
	if size > frame-frameOverhead {
		return fmt.Errorf("%w: the headers and properties have %d bytes, and the broker's frame size limit is %d (frame_max)", broker.ErrInvalid, size, frame)
	}
	return nil
}

// fromDelivery converts amqp091-go's delivery. The result shares d's body and headers.
func fromDelivery(d *amqp091.Delivery, tag uint64, queue string) *broker.Delivery {
	return &broker.Delivery{
		Properties: broker.Properties{
			ContentType: d.ContentType, ContentEncoding: d.ContentEncoding,
			MessageID: d.MessageId, CorrelationID: d.CorrelationId, Type: d.Type,
			ReplyTo: d.ReplyTo, Expiration: d.Expiration, AppID: d.AppId, User: d.UserId,
			Timestamp: d.Timestamp, Priority: d.Priority,
			Persistent: d.DeliveryMode == amqp091.Persistent,
			Headers:    fromTable(d.Headers),
		},
		Tag: tag, Queue: queue,
		Exchange: d.Exchange, RoutingKey: d.RoutingKey, Redelivered: d.Redelivered,
		Body: d.Body,
	}
}

// Check validates p the way Publish does, without contacting a broker. It returns nil or an error
// that wraps [broker.ErrInvalid].
//
// It is for internal use, and may change in any release.
func Check(p *broker.Publication) error {
	if _, err := toPublishing(p); err != nil {
		return fmt.Errorf("amqp: %w: %w", broker.ErrInvalid, err)
	}
	return nil
}

// toPublishing validates p and converts it to amqp091-go's type. Without these checks, most invalid
// values would make amqp091-go or the broker close the whole connection.
func toPublishing(p *broker.Publication) (amqp091.Publishing, error) {
	for _, s := range [...]struct{ name, value string }{
		{"Exchange", p.Exchange},
		{"RoutingKey", p.RoutingKey},
		{"ContentType", p.ContentType},
		{"ContentEncoding", p.ContentEncoding},
		{"MessageID", p.MessageID},
		{"CorrelationID", p.CorrelationID},
		{"Type", p.Type},
		{"ReplyTo", p.ReplyTo},
		{"Expiration", p.Expiration},
		{"AppID", p.AppID},
		{"User", p.User},
	} {
		if len(s.value) > maxShort {
			return amqp091.Publishing{}, fmt.Errorf("%s of %d bytes is too long, at most %d", s.name, len(s.value), maxShort)
		}
	}
	headers, err := toTable(p.Headers)
	if err != nil {
		return amqp091.Publishing{}, fmt.Errorf("headers: %w", err)
	}
	out := amqp091.Publishing{
		Headers:     headers,
		ContentType: p.ContentType, ContentEncoding: p.ContentEncoding,
		MessageId: p.MessageID, CorrelationId: p.CorrelationID, Type: p.Type,
		ReplyTo: p.ReplyTo, Expiration: p.Expiration, AppId: p.AppID, UserId: p.User,
		Timestamp: p.Timestamp, Priority: p.Priority, Body: p.Body,
	}
	if p.Persistent {
		out.DeliveryMode = amqp091.Persistent
	}
	return out, nil
}
