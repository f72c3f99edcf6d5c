package codec

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/internal/rawjson"
	"github.com/magne-actors/magne-actors/task"
)

// Celery is Celery's message format, protocols 1 and 2. Unless App is set, it accepts only JSON
// bodies that use no Celery-only features, such as chains or callbacks.
type Celery struct {
	// App is true if the workers run a Celery application. They then receive the message as it was
	// published, in any serialization.
	App bool
}

// Name returns "celery".
func (Celery) Name() string { return "celery" }

// Unique marks this format as one in which no two messages are equal, since each contains an id.
func (Celery) Unique() {}

// Decode reads a message. With App, expiry is left to Celery.
func (c Celery) Decode(r *task.Raw) (*task.Message, error) {
	m, err := c.decode(r)
	if err != nil {
		return nil, fmt.Errorf("celery: %w", err)
	}
	return m, nil
}

func (c Celery) decode(r *task.Raw) (*task.Message, error) {
	name, _ := r.Headers["task"].(string)
	if name == "" {
		return c.decodeV1(r)
	}
	m := &task.Message{Name: name}
	m.ID, _ = r.Headers["id"].(string)
	eta, _ := r.Headers["eta"].(string)
	if err := setTime(&m.NotBefore, "eta", eta); err != nil {
		return nil, err
	}
	if c.App {
		m.Published = r
		return m, nil
	}
	expires, _ := r.Headers["expires"].(string)
	if err := setTime(&m.Expires, "expires", expires); err != nil {
		return nil, err
	}
	var body []json.RawMessage
	if err := c.readBody(r, '[', &body); err != nil {
		return nil, err
	}
	if len(body) != 3 {
		return nil, fmt.Errorf("body: want [args, kwargs, options], got %d elements", len(body))
	}
	var canvas celeryCanvas
	if err := json.Unmarshal(body[2], &canvas); err != nil {
		return nil, fmt.Errorf("body: the options: %w", err)
	}
	if err := canvas.check(); err != nil {
		return nil, err
	}
	return finish(m, body[0], body[1])
}

// celeryV1 is the body of protocol 1.
type celeryV1 struct {
	Task    string          `json:"task"`
	ID      rawjson.ID      `json:"id"`
	Args    json.RawMessage `json:"args"`
	Kwargs  json.RawMessage `json:"kwargs"`
	ETA     string          `json:"eta"`
	Expires string          `json:"expires"`
	celeryCanvas
}

func (c Celery) decodeV1(r *task.Raw) (*task.Message, error) {
	var body celeryV1
	err := c.readBody(r, '{', &body)
	switch {
	case err != nil && c.App: // probably another serializer, which only Celery can decode
		return &task.Message{Name: "celery", ID: r.MessageID, Published: r}, nil
	case err != nil:
		return nil, err
	case body.Task == "":
		return nil, errors.New("neither a header nor the body names a task: this is not a Celery message")
	}
	m := &task.Message{Name: body.Task, ID: string(body.ID)}
	if err := setTime(&m.NotBefore, "eta", body.ETA); err != nil {
		return nil, err
	}
	if c.App {
		m.Published = r
		return m, nil
	}
	if err := cmp.Or(body.check(), setTime(&m.Expires, "expires", body.Expires)); err != nil {
		return nil, err
	}
	return finish(m, body.Args, body.Kwargs)
}

// celeryCanvas holds the workflow steps that Celery runs after a task.
type celeryCanvas struct {
	Callbacks json.RawMessage `json:"callbacks"`
	Errbacks  json.RawMessage `json:"errbacks"`
	Chain     json.RawMessage `json:"chain"`
	Chord     json.RawMessage `json:"chord"`
}

// check rejects a message with follow-up steps, because only the task would run and the steps would
// be lost.
func (v celeryCanvas) check() error {
	for _, part := range []struct {
		name  string
		value json.RawMessage
	}{{"callbacks", v.Callbacks}, {"errbacks", v.Errbacks}, {"chain", v.Chain}, {"chord", v.Chord}} {
		if s := string(part.value); s != "" && s != "null" && s != "[]" {
			return fmt.Errorf("the message has a %s, which only Celery can run: set the pool's app to the application", part.name)
		}
	}
	return nil
}

// readBody decompresses and decodes a JSON body.
func (Celery) readBody(r *task.Raw, open byte, into any) error {
	if err := checkContentType(r.ContentType); err != nil {
		return fmt.Errorf("%w; only Celery can read other serializations: set the pool's app to the application", err)
	}
	body, err := Plain(r)
	if err == nil {
		err = rawjson.Check(body, open, MaxDepth)
	}
	if err == nil {
		err = json.Unmarshal(body, into)
	}
	if err != nil {
		return fmt.Errorf("body: %w", err)
	}
	return nil
}

// setTime parses text into t, unless text is empty. A time without a zone is UTC.
func setTime(t *time.Time, name, text string) (err error) {
	if text == "" {
		return nil
	}
	if *t, err = time.Parse(time.RFC3339Nano, text); err != nil {
		*t, err = time.Parse("2006-01-02T15:04:05.999999999", text)
	}
	if err != nil {
		return fmt.Errorf("%s: want a time as in ISO 8601, got %s", name, quote(text))
	}
	return nil
}

// Encode writes a message of protocol 2.
func (Celery) Encode(m *task.Message) (*task.Raw, error) {
	if err := checkMessage(m); err != nil {
		return nil, fmt.Errorf("celery: encode: %w", err)
	}
	args := orEmpty(m.Args, "[]")
	kwargs := orEmpty(m.Kwargs, "{}")
	id := newID(m)
	headers := map[string]any{
		"lang": "py", "task": m.Name, "id": id, "root_id": id, "parent_id": nil, "group": nil, "shadow": nil,
		"eta": nil, "expires": nil, "retries": int32(0), "timelimit": []any{nil, nil},
		"argsrepr": clipped(args), "kwargsrepr": clipped(kwargs), "origin": "magne-actors",
	}
	for name, value := range m.Headers {
		headers[name] = value
	}
	if !m.NotBefore.IsZero() {
		headers["eta"] = m.NotBefore.UTC().Format("2006-01-02T15:04:05.999999+00:00")
	}
	return &task.Raw{
		MessageID: m.ID, Properties: &task.Properties{CorrelationID: id}, Headers: headers, ContentType: "application/json", ContentEncoding: "utf-8",
		Body: []byte(`[` + args + `, ` + kwargs + `, {"callbacks": null, "errbacks": null, "chain": null, "chord": null}]`),
	}, nil
}
