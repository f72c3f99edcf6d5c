package codec

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/magne-actors/magne-actors/internal/rawjson"
	"github.com/magne-actors/magne-actors/task"
)

// field identifies a part of a message, independently of its key in a given format.
type field uint8

const (
	fieldTask field = iota
	fieldID
	fieldArgs
	fieldKwargs
	fieldHeaders
	fieldThen
)

// key maps a format's JSON key to a field.
type key struct {
	name  string
	field field
}

// errNoTask follows the key of the task in an error.
var errNoTask = errors.New("missing")

// decode reads an envelope with the given keys.
func decode(r *task.Raw, keys []key) (*task.Message, error) {
	body, err := Plain(r)
	if err == nil {
		err = rawjson.Check(body, '{', MaxDepth)
	}
	if err != nil {
		return nil, fmt.Errorf("body: %w", err)
	}
	if isChain(r) {
		keys = append(keys, key{NeedsThen, fieldThen})
	}
	m := new(task.Message)
	var seen [fieldThen + 1]bool
	for c := rawjson.NewCursor(body); ; {
		quoted, value, ok := c.Next()
		if !ok {
			break
		}
		k, err := find(keys, quoted)
		if err != nil {
			return nil, err
		}
		if k == nil {
			continue
		}
		if seen[k.field] {
			return nil, fmt.Errorf("%s: key occurs twice", k.name)
		}
		seen[k.field] = true
		if err := set(m, k.field, value); err != nil {
			return nil, fmt.Errorf("%s%w", k.name, err)
		}
	}
	if !seen[fieldTask] {
		return nil, fmt.Errorf("%s: %w", keys[0].name, errNoTask)
	}
	addProperties(m, r)
	return m, nil
}

// find returns the format's key for a quoted name, or nil if there is none. A name that differs only
// in case is an error: encoding/json and other parsers would match it, and two readers must not see
// different tasks in one message.
func find(keys []key, quoted []byte) (*key, error) {
	name := quoted[1 : len(quoted)-1]
	if bytes.IndexByte(name, '\\') >= 0 {
		name = []byte(rawjson.Text(quoted))
	}
	for i := range keys {
		if string(name) == keys[i].name {
			return &keys[i], nil
		}
	}
	for i := range keys {
		if bytes.EqualFold(name, []byte(keys[i].name)) {
			return nil, fmt.Errorf("key %s: write it %q", quote(string(name)), keys[i].name)
		}
	}
	return nil, nil
}

// set stores the value of a field. The caller prefixes errors with the key, so they begin with a path
// or ": ". null counts as absent, because many languages write unset fields that way.
func set(m *task.Message, f field, value []byte) error {
	if value[0] == 'n' && f != fieldTask {
		return nil
	}
	if want := typeOf(f); value[0] != want {
		switch {
		case want == '{' && rawjson.IsEmptyArray(value):
			return nil
		case f == fieldID && rawjson.IsNumber(value):
			value = fmt.Appendf(nil, `"%s"`, value)
		default:
			return fmt.Errorf(": want %s, got %s", rawjson.Describe(want), rawjson.Describe(value[0]))
		}
	}
	switch f {
	case fieldTask:
		m.Name = rawjson.Text(value)
		if err := CheckName(m.Name); err != nil {
			return fmt.Errorf(": %w", err)
		}
	case fieldID:
		m.ID = rawjson.Text(value)
		if len(m.ID) > maxID {
			return fmt.Errorf(": want at most %d bytes, got %d", maxID, len(m.ID))
		}
	case fieldArgs:
		m.Args = value
	case fieldKwargs:
		m.Kwargs = value
	case fieldHeaders:
		return setHeaders(m, value)
	case fieldThen:
		return setSteps(m, value)
	}
	return nil
}

// typeOf returns the first byte of the JSON values that a field may have.
func typeOf(f field) byte {
	switch f {
	case fieldTask, fieldID:
		return '"'
	case fieldArgs, fieldThen:
		return '['
	default:
		return '{'
	}
}

func setHeaders(m *task.Message, object []byte) error {
	m.Headers = make(map[string]string)
	for c := rawjson.NewCursor(object); ; {
		quoted, value, ok := c.Next()
		if !ok {
			return nil
		}
		name := rawjson.Text(quoted)
		if value[0] != '"' {
			return fmt.Errorf("[%s]: want a string, got %s", quote(name), rawjson.Describe(value[0]))
		}
		if _, ok := m.Headers[name]; ok {
			return fmt.Errorf("[%s]: key occurs twice", quote(name))
		}
		if len(m.Headers) == maxHeaders {
			return fmt.Errorf(": want at most %d", maxHeaders)
		}
		m.Headers[name] = rawjson.Text(value)
	}
}

// addProperties fills in the id and headers from the AMQP properties where the body does not set
// them.
func addProperties(m *task.Message, r *task.Raw) {
	if m.ID == "" {
		m.ID = r.MessageID
	}
	for name, v := range r.Headers {
		s, ok := v.(string)
		if !ok {
			continue
		}
		if _, ok := m.Headers[name]; ok {
			continue
		}
		if m.Headers == nil {
			m.Headers = make(map[string]string)
		}
		m.Headers[name] = s
	}
}

// checkMessage rejects a message that could be encoded but not decoded again.
func checkMessage(m *task.Message) error {
	if err := CheckName(m.Name); err != nil {
		return err
	}
	if len(m.ID) > maxID {
		return fmt.Errorf("id: want at most %d bytes, got %d", maxID, len(m.ID))
	}
	if !utf8.ValidString(m.ID) {
		return errors.New("id: invalid UTF-8")
	}
	if len(m.Args) > 0 {
		if err := rawjson.Check(m.Args, '[', MaxDepth-1); err != nil {
			return fmt.Errorf("args: %w", err)
		}
	}
	if len(m.Kwargs) > 0 {
		if err := rawjson.Check(m.Kwargs, '{', MaxDepth-1); err != nil {
			return fmt.Errorf("kwargs: %w", err)
		}
	}
	if len(m.Headers) > maxHeaders {
		return fmt.Errorf("headers: want at most %d, got %d", maxHeaders, len(m.Headers))
	}
	for k, v := range m.Headers {
		if !utf8.ValidString(k) || !utf8.ValidString(v) {
			return fmt.Errorf("headers[%s]: invalid UTF-8", quote(k))
		}
	}
	return nil
}
