package combination

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
)

// client is the test's own connection to the broker. Only a restart of the broker ends it. It writes
// messages as the manual describes them, without the codecs of the runtime.
type client struct {
	*instance.Queues
	queue    string
	language string
	dead     string // the dead-letter queue
	replies  <-chan amqp091.Delivery
}

func newClient(t *testing.T, url, queue, language string) *client {
	t.Helper()
	c := &client{Queues: instance.Dial(t, url), queue: queue, language: language, dead: instance.Dead(queue)}
	if language == dramatiq {
		c.dead = queue + ".XQ"
	}
	c.Declare(c.replyQueue(), nil)
	var err error
	if c.replies, err = c.Ch.Consume(c.replyQueue(), "replies", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c *client) replyQueue() string { return c.queue + ".replies" }

// send publishes messages and blocks until the broker has confirmed all of them.
func (c *client) send(messages []amqp091.Publishing) {
	c.T.Helper()
	var confirms []*amqp091.DeferredConfirmation
	for _, m := range messages {
		confirm, err := c.Ch.PublishWithDeferredConfirm("", c.queue, false, false, m)
		if err != nil {
			c.T.Fatalf("publish: %v", err)
		}
		confirms = append(confirms, confirm)
	}
	for i, confirm := range confirms {
		if !confirm.Wait() {
			c.T.Fatalf("the broker did not confirm the job %s", messages[i].CorrelationId)
		}
	}
}

func (c *client) message(j *job, expires micros) amqp091.Publishing {
	m := amqp091.Publishing{
		ContentType: "application/json", DeliveryMode: amqp091.Persistent, CorrelationId: j.Key,
		Priority: uint8(j.priority), Headers: amqp091.Table{},
	}
	if j.tenant != "" {
		m.Headers["tenant"] = j.tenant
	}
	if j.header > 0 {
		m.Headers["padding"] = strings.Repeat("h", j.header)
	}
	if j.unique != "" {
		m.Headers["unique"], m.Timestamp = j.unique, time.Now().Add(-j.age)
	}
	expiresHeader := "x-magne-expires"
	switch c.language {
	case celery:
		expiresHeader = "expires"
		encodeCelery(&m, j)
	case dramatiq:
		m.Body = marshal(object{
			"queue_name": c.queue, "actor_name": "run", "args": arguments(j), "kwargs": object{}, "options": object{},
			"message_id": j.Key, "message_timestamp": time.Now().UnixMilli(),
		})
	default:
		encodeJSON(&m, j)
	}
	if expires != 0 {
		m.Headers[expiresHeader] = time.UnixMicro(int64(expires)).UTC().Format("2006-01-02T15:04:05.000000-07:00")
	}
	if j.call {
		m.ReplyTo = c.replyQueue()
	}
	return m
}

type object = map[string]any

func arguments(j *job) []any { return []any{j, strings.Repeat("x", j.Body), nil} }

func jsonBody(j *job) object {
	body := object{"task": "run", "id": j.Key, "args": arguments(j), "kwargs": object{"tenant": j.tenant}}
	var steps []object
	for s := j.next; s != nil; s = s.next {
		steps = append(steps, object{"task": "run", "args": arguments(s), "into": "2"})
	}
	if steps != nil {
		body["then"] = steps
	}
	return body
}

func encodeJSON(m *amqp091.Publishing, j *job) {
	if j.next != nil {
		m.Headers["x-magne-needs"], m.ContentType = "then", "application/vnd.magne.job"
	}
	m.MessageId, m.Body = j.Key, marshal(jsonBody(j))
	m.Type = "run"
	if j.event {
		encodeEvent(m, j)
	}
	if j.gzip {
		var packed bytes.Buffer
		w := gzip.NewWriter(&packed)
		w.Write(m.Body)
		w.Close()
		m.Body, m.ContentEncoding = packed.Bytes(), "gzip"
	}
}

// encodeCelery writes Celery's protocol 2, in which the steps of a chain are in reverse order.
func encodeCelery(m *amqp091.Publishing, j *job) {
	var steps []object
	for s := j.next; s != nil; s = s.next {
		steps = append([]object{{"task": "run", "args": arguments(s), "kwargs": object{}, "options": object{"task_id": s.Key}, "immutable": true}}, steps...)
	}
	m.Headers["lang"], m.Headers["task"], m.Headers["id"], m.Headers["root_id"], m.Headers["retries"] = "py", "run", j.Key, j.Key, int32(0)
	m.ContentEncoding, m.Body = "utf-8", marshal([]any{arguments(j), object{}, object{"chain": steps}})
}

func marshal(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err) // the test passes only plain data
	}
	return text
}

func keyOf(d *amqp091.Delivery) string {
	if id, ok := d.Headers["id"].(string); ok {
		return id
	}
	if d.MessageId != "" && d.MessageId != eventID {
		return d.MessageId
	}
	return d.CorrelationId
}

// takeReplies returns the replies that have arrived. With last it also waits for those that
// are still in the reply queue, and no further call is possible.
func (c *client) takeReplies(last bool) (replies []reply) {
	add := func(d amqp091.Delivery) {
		r := instance.Decode[reply](c.T, string(d.Body))
		r.key = d.CorrelationId
		replies = append(replies, r)
	}
	if last {
		if err := c.Ch.Cancel("replies", false); err != nil {
			c.T.Fatal(err)
		}
		for d := range c.replies {
			add(d)
		}
		for _, d := range c.Drain(c.replyQueue()) {
			add(d)
		}
		return replies
	}
	for {
		select {
		case d, ok := <-c.replies:
			if !ok {
				c.T.Fatal("the broker closed the test's connection")
			}
			add(d)
		case <-time.After(time.Millisecond):
			return replies
		}
	}
}

// takeDeadLetters empties the dead-letter queue.
func (c *client) takeDeadLetters() (letters []deadLetter) {
	for _, d := range c.Drain(c.dead) {
		l := deadLetter{key: keyOf(&d)}
		l.reason, _ = d.Headers["x-reason"].(string)
		l.err, _ = d.Headers["x-error"].(string)
		if l.reason == "" { // the broker dead-lettered it
			l.reason, _ = d.Headers["x-first-death-reason"].(string)
		}
		letters = append(letters, l)
	}
	return letters
}

// takeLeftovers empties the pool's queue and the delay queues for up to eight minutes, and
// returns the keys of the pool's messages.
func (c *client) takeLeftovers() (keys []string) {
	queues := []string{instance.Dead("magne.v1.deliver"), c.queue}
	for level := range 3 {
		for digit := 1; digit < 16; digit++ {
			queues = append(queues, fmt.Sprintf("magne.v1.delay.%d.%x", level, digit))
		}
	}
	ch := c.Channel()
	for i := len(queues) - 1; i >= 0; { // in the direction in which messages move
		d, ok, err := ch.Get(queues[i], true)
		if err != nil { // the queue was never declared, and the broker has closed the channel
			ch = c.Channel()
		}
		if !ok {
			i--
		} else if strings.HasSuffix(d.RoutingKey, c.queue) {
			keys = append(keys, keyOf(&d))
		}
	}
	return keys
}
