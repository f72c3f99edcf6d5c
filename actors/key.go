package actors

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/task"
)

// Key says what in a message tells whose task it is: "task" is the name of the task,
// "header:NAME" a header, "kwarg:NAME" a named argument and "arg:N" a positional one, counted
// from 0. Messages that lack it count as of one key.
type Key string

func (k Key) valid() bool {
	switch where, name, _ := strings.Cut(string(k), ":"); where {
	case "header", "kwarg":
		return name != ""
	case "arg":
		_, err := strconv.ParseUint(name, 10, 16)
		return err == nil
	}
	return k == "task"
}

// of is the key of a delivery of p. It is a hash, since other instances get to see it and the
// value may be long, or a secret. It may decode the body, which is not for the router to do.
func (k Key) of(p *pool, d *broker.Delivery) string {
	sum := sha256.Sum256([]byte(k.value(p, d)))
	return base64.RawURLEncoding.EncodeToString(sum[:9])
}

func (k Key) value(p *pool, d *broker.Delivery) string {
	where, name, _ := strings.Cut(string(k), ":")
	if v, ok := d.Headers[name]; ok && where == "header" {
		if b, ok := v.([]byte); ok {
			return string(b)
		}
		return fmt.Sprint(v)
	}
	switch m := peek(p, d); {
	case m == nil:
		return ""
	case where == "task":
		return m.Name
	case where == "header": // a codec may have headers in the body
		return m.Headers[name]
	case where == "kwarg":
		var all map[string]json.RawMessage
		_ = json.Unmarshal(m.Kwargs, &all) // there may be none
		return unquoted(all[name])
	default:
		var all []json.RawMessage
		if i, _ := strconv.Atoi(name); json.Unmarshal(m.Args, &all) == nil && i < len(all) {
			return unquoted(all[i])
		}
		return ""
	}
}

// peek decodes a delivery, or returns nil. What is wrong with it, a worker will find again.
func peek(p *pool, d *broker.Delivery) *task.Message {
	defer func() { _ = recover() }()
	if len(d.Body) > p.MaxBody {
		return nil
	}
	m, _ := p.Codec.Decode(rawOf(p, d))
	return m
}

// unquoted makes one key of 17 and "17", and of the ways to escape a text.
func unquoted(value json.RawMessage) string {
	var text string
	if json.Unmarshal(value, &text) != nil {
		return string(value)
	}
	return text
}
