package codec

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/internal/rawjson"
)

// Dramatiq is the format of Dramatiq's publishers, with its JSON encoder.
type Dramatiq struct {
	// App says that the workers run the application by Dramatiq's own code: they get the
	// message as it was published.
	App bool
}

// Name returns "dramatiq".
func (Dramatiq) Name() string { return "dramatiq" }

// Unique says that no two messages are equal, since each has an id inside.
func (Dramatiq) Unique() {}

// dramatiqMessage is a body. Times are in milliseconds since 1970.
type dramatiqMessage struct {
	Queue     string                     `json:"queue_name"`
	Actor     string                     `json:"actor_name"`
	Args      json.RawMessage            `json:"args"`
	Kwargs    json.RawMessage            `json:"kwargs"`
	Options   map[string]json.RawMessage `json:"options"`
	ID        string                     `json:"message_id"`
	Timestamp int64                      `json:"message_timestamp"`
}

// dramatiqDelayed ends the name of the queue where a queue's delayed messages wait.
const dramatiqDelayed = ".DQ"

// DramatiqForward is the queue that the messages of another one go to when they are due, and
// "" for one whose messages are run.
func DramatiqForward(queue string) string {
	if at, delayed := strings.CutSuffix(queue, dramatiqDelayed); delayed {
		return at
	}
	return ""
}

// Decode reads a message.
func (d Dramatiq) Decode(r *task.Raw) (*task.Message, error) {
	m, err := d.decode(r)
	if err != nil {
		return nil, fmt.Errorf("dramatiq: %w", err)
	}
	return m, nil
}

func (d Dramatiq) decode(r *task.Raw) (*task.Message, error) {
	if err := rawjson.Check(r.Body, '{', MaxDepth); err != nil {
		return nil, fmt.Errorf("body: %w", err)
	}
	body := rawjson.Fields(r.Body, "actor_name", "message_id", "args", "kwargs", "options")
	actor, id, args, kwargs := body[0], body[1], body[2], body[3]
	if rawjson.At(actor, 0) != '"' || len(actor) == len(`""`) {
		return nil, errors.New("body: no actor_name: no publisher of Dramatiq has sent this")
	}
	m := &task.Message{Name: rawjson.Text(actor)}
	if rawjson.At(id, 0) == '"' {
		m.ID = rawjson.Text(id)
	}
	options := rawjson.Fields(body[4], "eta", "pipe_target")
	eta, next := options[0], options[1]
	if eta != nil {
		var at float64
		if err := json.Unmarshal(eta, &at); err != nil {
			return nil, fmt.Errorf("options.eta: want milliseconds since 1970, got %s", quote(string(eta)))
		}
		m.NotBefore = time.UnixMilli(int64(at))
	}
	if d.App {
		m.Published = r
		return m, nil
	}
	if next != nil && string(next) != "null" {
		return nil, errors.New("the message has a pipe_target, which only Dramatiq's own code can do: give the pool the application (app)")
	}
	return finish(m, args, kwargs)
}

// Encode writes a message as Dramatiq's publishers do.
func (Dramatiq) Encode(m *task.Message) (*task.Raw, error) {
	if err := checkMessage(m); err != nil {
		return nil, fmt.Errorf("dramatiq: encode: %w", err)
	}
	body, err := json.Marshal(dramatiqMessage{
		Queue: m.Queue, Actor: m.Name, Args: json.RawMessage(orEmpty(m.Args, "[]")), Kwargs: json.RawMessage(orEmpty(m.Kwargs, "{}")),
		Options: map[string]json.RawMessage{}, ID: newID(m), Timestamp: time.Now().UnixMilli(),
	})
	if err != nil {
		return nil, fmt.Errorf("dramatiq: encode: %w", err)
	}
	return &task.Raw{MessageID: m.ID, Body: body}, nil
}
