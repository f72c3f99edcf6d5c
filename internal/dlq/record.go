package dlq

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/task/codec"
)

// recordVersion is the version of the export format.
const recordVersion = 1

// record is a complete message in the export format. Strings are encoded with amqp.TextToJSON, and
// headers with amqp.HeadersToJSON.
type record struct {
	Version         int             `json:"v"`
	Queue           string          `json:"queue,omitempty"`
	Exchange        string          `json:"exchange,omitempty"`
	RoutingKey      string          `json:"routing_key,omitempty"`
	ContentType     string          `json:"content_type,omitempty"`
	ContentEncoding string          `json:"content_encoding,omitempty"`
	MessageID       string          `json:"message_id,omitempty"`
	CorrelationID   string          `json:"correlation_id,omitempty"`
	Type            string          `json:"type,omitempty"`
	ReplyTo         string          `json:"reply_to,omitempty"`
	Expiration      string          `json:"expiration,omitempty"`
	AppID           string          `json:"app_id,omitempty"`
	User            string          `json:"user_id,omitempty"`
	Timestamp       *Time           `json:"timestamp,omitempty"`
	Priority        uint8           `json:"priority,omitempty"`
	Persistent      bool            `json:"persistent"`
	Headers         json.RawMessage `json:"headers"`
	Body            *string         `json:"body,omitempty"`
	BodyBase64      *string         `json:"body_base64,omitempty"`
}

// Time is a message timestamp whose JSON encoding also supports the years that time.Time rejects. See
// amqp.TimeToJSON.
type Time struct{ time.Time }

// MarshalJSON implements json.Marshaler.
func (t Time) MarshalJSON() ([]byte, error) { return json.Marshal(amqp.TimeToJSON(t.Time)) }

// UnmarshalJSON implements json.Unmarshaler.
func (t *Time) UnmarshalJSON(text []byte) (err error) {
	t.Time, err = amqp.TimeFromJSON(string(bytes.Trim(text, `"`)))
	return err
}

// texts pairs each string field of the record with the same field of the message.
func (r *record) texts(d *broker.Delivery) [][2]*string {
	return [][2]*string{
		{&r.Queue, &d.Queue},
		{&r.Exchange, &d.Exchange},
		{&r.RoutingKey, &d.RoutingKey},
		{&r.ContentType, &d.ContentType},
		{&r.ContentEncoding, &d.ContentEncoding},
		{&r.MessageID, &d.MessageID},
		{&r.CorrelationID, &d.CorrelationID},
		{&r.Type, &d.Type},
		{&r.ReplyTo, &d.ReplyTo},
		{&r.Expiration, &d.Expiration},
		{&r.AppID, &d.AppID},
		{&r.User, &d.User},
	}
}

// Encode returns a message as one line of JSON, with the types of its headers and the body in base64.
// It omits the delivery count, which belongs to the queue and not to the message.
func Encode(d *broker.Delivery) ([]byte, error) { return encode(d, false) }

// EncodeText is like Encode, but indents the JSON and writes a body that is valid UTF-8 as text.
func EncodeText(d *broker.Delivery) ([]byte, error) { return encode(d, true) }

func encode(d *broker.Delivery, readable bool) ([]byte, error) {
	r := record{Version: recordVersion, Priority: d.Priority, Persistent: d.Persistent}
	for _, pair := range r.texts(d) {
		*pair[0] = amqp.TextToJSON(*pair[1])
	}
	if !d.Timestamp.IsZero() {
		r.Timestamp = &Time{d.Timestamp}
	}
	headers := maps.Clone(d.Headers)
	maps.DeleteFunc(headers, func(name string, _ any) bool { return name == "x-delivery-count" || name == "x-acquired-count" })
	var err error
	if r.Headers, err = amqp.HeadersToJSON(headers); err != nil {
		return nil, fmt.Errorf("headers: %w", err)
	}
	if readable && utf8.Valid(d.Body) {
		r.Body = new(string(d.Body))
	} else {
		r.BodyBase64 = new(base64.StdEncoding.EncodeToString(d.Body))
	}
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if readable {
		e.SetIndent("", "  ")
	}
	if err := e.Encode(r); err != nil {
		return nil, err
	}
	return b.Bytes(), nil
}

// Decode parses the output of Encode or EncodeText. An unknown field is an error.
func Decode(text []byte) (*broker.Delivery, error) {
	if !utf8.Valid(text) {
		return nil, errors.New("not UTF-8") // encoding/json would silently replace the invalid bytes
	}
	var r record
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&r); err != nil {
		if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && wrong.Field == "body" {
			return nil, errors.New(`"body" must be a string: put the text in quotes, and escape the quotes in it`)
		}
		return nil, err
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("more than one JSON object")
	}
	if r.Version != recordVersion {
		return nil, fmt.Errorf(`"v" is %d, want %d: the file was written by another version of magne-actors`, r.Version, recordVersion)
	}
	d := &broker.Delivery{}
	for _, pair := range r.texts(d) {
		var err error
		if *pair[1], err = amqp.TextFromJSON(*pair[0]); err != nil {
			return nil, err
		}
	}
	d.Priority = r.Priority
	d.Persistent = r.Persistent
	if r.Timestamp != nil {
		d.Timestamp = r.Timestamp.UTC()
	}
	var err error
	if len(r.Headers) > 0 {
		if d.Headers, err = amqp.HeadersFromJSON(r.Headers); err != nil {
			return nil, fmt.Errorf("headers: %w", err)
		}
	}
	d.Body, err = r.body()
	return d, err
}

// DecodeEdited is like Decode for a text that was old before a user edited it. If the user has replaced a
// body that was compressed or in another charset with text, it removes the labels that would change that text.
func DecodeEdited(old, text []byte) (*broker.Delivery, error) {
	d, err := Decode(text)
	if err != nil {
		return nil, err
	}
	before, err := Decode(old)
	if err != nil || isText(before.Body) || !isText(d.Body) {
		return d, err
	}
	if packed, _ := d.Headers["compression"].(string); strings.HasPrefix(packed, "application/") { // kombu has set it
		delete(d.Headers, "compression")
	}
	if !isReadAsItIs(d) {
		d.ContentEncoding = ""
	}
	if !isReadAsItIs(d) {
		d.ContentType, _, _ = strings.Cut(d.ContentType, ";") // without its charset
	}
	if !isReadAsItIs(d) {
		d.Type = "" // amqp-1.0
	}
	return d, nil
}

// isText is false for most texts in UTF-16, which can be valid UTF-8 too.
func isText(body []byte) bool { return utf8.Valid(body) && bytes.IndexByte(body, 0) < 0 }

func isReadAsItIs(d *broker.Delivery) bool {
	text, err := codec.Plain(job.Raw(d))
	return err == nil && bytes.Equal(text, bytes.TrimPrefix(d.Body, []byte("\ufeff")))
}

func (r *record) body() ([]byte, error) {
	switch {
	case (r.Body == nil) == (r.BodyBase64 == nil):
		return nil, errors.New(`want either "body" or "body_base64"`)
	case r.Body != nil:
		return []byte(*r.Body), nil
	}
	b, err := base64.StdEncoding.DecodeString(*r.BodyBase64)
	if err != nil {
		return nil, fmt.Errorf("body_base64: %w", err)
	}
	return b, nil
}
