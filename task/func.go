package task

import (
	"bytes"
	"context"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"

	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/jsonloss"
)

// Func returns a Handler that decodes the arguments of a message into A and
// calls f. What A is decides how:
//
//   - A struct takes named arguments (kwargs) as encoding/json decodes an object
//     into it, or a single positional argument that is an object in the same way.
//     Otherwise the positional arguments go to its exported fields in their
//     order; missing ones at the end leave the zero value. Field names and json
//     tags play no part in that, but a field tagged `json:"-"` is no argument. An
//     embedded struct counts as one field.
//   - A slice takes all positional arguments as its elements; an array too, and
//     needs exactly as many.
//   - A map takes the named arguments, or a single positional one. Without
//     arguments it is empty.
//   - Every other type takes exactly one positional argument. So do types with
//     an UnmarshalJSON or UnmarshalText method (json.RawMessage, time.Time, ...)
//     and []byte, which encoding/json reads from a base64 string.
//   - struct{} takes none.
//
// A may be a pointer to any of these. A null is the zero value. Named arguments
// are a mistake where they are not listed above, as are unknown names, too many
// arguments, and positional and named ones in one message. The error of every
// mismatch is made by Discard and says the task, the argument, the type that f
// wants and what the message has. An integer that an interface would round is a
// mismatch too. [IgnoreUnknownFields] accepts unknown names.
//
// Func panics when A can never be decoded: a channel, function or complex number.
func Func[A any](f func(context.Context, A) error) Handler {
	h := &funcHandler[A]{f: f, strict: planOf(reflect.TypeFor[A]())}
	h.lenient = h.strict
	h.lenient.ignoreUnknown = true
	return h
}

// funcHandler is the Handler that Func returns.
type funcHandler[A any] struct {
	f               func(context.Context, A) error
	strict, lenient plan
}

// Handle decodes the arguments of m and calls the function.
func (h *funcHandler[A]) Handle(ctx context.Context, m *Message) error {
	var a A
	v := reflect.ValueOf(&a).Elem()
	err := h.strict.decode(m, v)
	if err != nil && ctx.Value(lenientKey{}) != nil {
		v.SetZero()
		err = h.lenient.decode(m, v)
	}
	if err != nil {
		return Discard(fmt.Errorf("task %q: %w", clip.Text(m.Name, 64), err))
	}
	return h.f(ctx, a)
}

// prepare decodes the arguments of m. If they do not fit, it returns h, whose Handle reports that.
func (h *funcHandler[A]) prepare(m *Message) Handler {
	c := &preparedCall[A]{f: h.f}
	if h.strict.decode(m, reflect.ValueOf(&c.args).Elem()) != nil {
		return h
	}
	return c
}

// preparedCall is a function with its decoded arguments.
type preparedCall[A any] struct {
	f    func(context.Context, A) error
	args A
}

// Handle calls the function.
func (c *preparedCall[A]) Handle(ctx context.Context, _ *Message) error { return c.f(ctx, c.args) }

// IgnoreUnknownFields is a [Middleware] that makes handlers from [Func] and [FuncResult] ignore the
// arguments that their struct has no field for. Use it where a sender may be newer than the worker, as
// during a rolling deployment. A misspelt name is then ignored too.
func IgnoreUnknownFields(next Handler) Handler {
	return HandlerFunc(func(ctx context.Context, m *Message) error {
		return next.Handle(context.WithValue(ctx, lenientKey{}, true), m)
	})
}

type lenientKey struct{}

// shape describes how message arguments map to a Go type.
type shape uint8

const (
	shapeOne    shape = iota // one positional argument
	shapeStruct              // fields, or one object
	shapeList                // all positional arguments
	shapeMap                 // named arguments, or one object
)

// plan holds the type information that Func computes once for A.
type plan struct {
	shape  shape
	typ    reflect.Type   // A without its pointers
	fields []int          // shapeStruct: the indices of the fields that are arguments
	keys   map[string]int // shapeStruct: see keysOf

	ignoreUnknown bool // see IgnoreUnknownFields
}

func planOf(t reflect.Type) plan {
	for t.Kind() == reflect.Pointer && !decodesItself(t) {
		t = t.Elem()
	}
	p := plan{shape: shapeOf(t), typ: t}
	switch k := t.Kind(); {
	case decodesItself(t):
	case k == reflect.Struct:
		p.keys = keysOf(t)
		for i := range t.NumField() {
			if f := t.Field(i); f.IsExported() && f.Tag.Get("json") != "-" {
				p.fields = append(p.fields, i)
			}
		}
	case k == reflect.Chan, k == reflect.Func, k == reflect.UnsafePointer, k == reflect.Complex64, k == reflect.Complex128:
		panic(fmt.Sprintf("task: Func of %v, which cannot be decoded from JSON", t))
	}
	return p
}

// shapeOf returns how arguments map to t. t must not be a pointer, unless it has its own unmarshal
// method.
func shapeOf(t reflect.Type) shape {
	switch k := t.Kind(); {
	case decodesItself(t):
	case k == reflect.Struct:
		return shapeStruct
	case k == reflect.Array, k == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		return shapeList
	case k == reflect.Map:
		return shapeMap
	}
	return shapeOne
}

// decodesItself reports whether t has its own UnmarshalJSON or UnmarshalText method. Its kind then
// says nothing about the JSON it accepts.
func decodesItself(t reflect.Type) bool {
	if t.Kind() != reflect.Pointer {
		t = reflect.PointerTo(t)
	}
	return t.Implements(reflect.TypeFor[json.Unmarshaler]()) || t.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

// decode decodes the arguments of m into v, which must have the type that the plan was built for.
func (p *plan) decode(m *Message, v reflect.Value) error {
	for v.Kind() == reflect.Pointer && v.Type() != p.typ {
		v.Set(reflect.New(v.Type().Elem()))
		v = v.Elem()
	}
	args, err := positional(make([]json.RawMessage, 0, 4), m.Args)
	if err != nil {
		return fmt.Errorf("args are not a JSON array: %w", err)
	}
	if !isEmptyObject(m.Kwargs) {
		return p.decodeNamed(m.Kwargs, len(args), v)
	}
	switch p.shape {
	case shapeStruct:
		return p.decodeFields(args, v)
	case shapeList:
		return p.decodeList(args, v)
	case shapeMap:
		if len(args) == 0 {
			v.Set(reflect.MakeMap(p.typ))
			return nil
		}
	case shapeOne:
	}
	return p.decodeOne(args, v)
}

func (p *plan) decodeNamed(kwargs json.RawMessage, positional int, v reflect.Value) error {
	switch {
	case p.shape == shapeStruct && len(p.fields) == 0 && !p.ignoreUnknown:
		return errors.New("takes no arguments, got named ones")
	case p.shape != shapeStruct && p.shape != shapeMap:
		return fmt.Errorf("wants a positional argument (%v), got named ones", p.typ)
	case positional > 0:
		return fmt.Errorf("takes positional or named arguments but not both; got %d positional beside the named ones", positional)
	}
	return p.decodeObject("named arguments", kwargs, v)
}

func (p *plan) decodeFields(args []json.RawMessage, v reflect.Value) error {
	switch {
	case len(p.fields) > 0 && len(args) == 1 && isObject(args[0]):
		return p.decodeObject("argument 1", args[0], v)
	case len(args) <= len(p.fields):
	case p.ignoreUnknown:
		args = args[:len(p.fields)]
	case len(p.fields) == 0:
		return fmt.Errorf("takes no arguments, got %d", len(args))
	default:
		return fmt.Errorf("wants at most %d arguments, got %d", len(p.fields), len(args))
	}
	for i, raw := range args {
		f := v.Field(p.fields[i])
		if err := unmarshal(raw, f); err != nil {
			return mismatch(p.argument(i), raw, f.Type(), err)
		}
	}
	return nil
}

// argument names a field for an error.
func (p *plan) argument(i int) string {
	return fmt.Sprintf("argument %d (%s)", i+1, p.typ.Field(p.fields[i]).Name)
}

func (p *plan) decodeList(args []json.RawMessage, v reflect.Value) error {
	if v.Kind() == reflect.Slice {
		v.Set(reflect.MakeSlice(v.Type(), len(args), len(args)))
	} else if len(args) != v.Len() {
		return fmt.Errorf("wants exactly %d arguments, got %d", v.Len(), len(args))
	}
	for i, raw := range args {
		if err := unmarshal(raw, v.Index(i)); err != nil {
			return mismatch(fmt.Sprintf("argument %d", i+1), raw, v.Type().Elem(), err)
		}
	}
	return nil
}

func (p *plan) decodeOne(args []json.RawMessage, v reflect.Value) error {
	if len(args) != 1 {
		return fmt.Errorf("wants exactly 1 argument (%v), got %d", p.typ, len(args))
	}
	if err := unmarshal(args[0], v); err != nil {
		return mismatch("argument 1", args[0], v.Type(), err)
	}
	return nil
}

// decodeObject decodes an object. By default it refuses names that v does not have, because the task
// would run without a misspelt argument.
func (p *plan) decodeObject(where string, raw json.RawMessage, v reflect.Value) error {
	if setScalars(raw, p.keys, v) {
		return nil
	}
	dec := json.NewDecoder(bytes.NewReader(raw))
	if !p.ignoreUnknown {
		dec.DisallowUnknownFields()
	}
	if err := dec.Decode(v.Addr().Interface()); err != nil {
		return mismatch(where, raw, v.Type(), err)
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return fmt.Errorf("%s: more than one JSON value", where)
	}
	if err := jsonloss.CheckDecoded(raw, v.Addr().Interface()); err != nil {
		return mismatch(where, raw, v.Type(), err)
	}
	return nil
}

// mismatch wraps an encoding/json error with a message that names the argument, the expected type and
// the actual value.
func mismatch(where string, raw json.RawMessage, want reflect.Type, err error) error {
	te, ok := errors.AsType[*json.UnmarshalTypeError](err)
	switch {
	case ok && te.Field != "":
		return &argError{fmt.Sprintf("%s, field %q: want %v, got %s", where, clip.Text(te.Field, 64), te.Type, clip.Text(te.Value, 64)), err}
	case ok:
		return &argError{fmt.Sprintf("%s: want %v, got %s", where, te.Type, clip.Text(te.Value, 64)), err}
	}
	text := strings.TrimPrefix(err.Error(), "json: ")
	if strings.HasPrefix(text, "unknown field") {
		return &argError{fmt.Sprintf("%s: %s: %v does not have it", where, clip.Text(text, 80), want), err}
	}
	return &argError{fmt.Sprintf("%s: want %v, got %s: %s", where, want, jsonKind(raw), clip.Text(text, 160)), err}
}

// argError wraps an error and replaces its message.
type argError struct {
	text string
	err  error
}

func (e *argError) Error() string { return e.text }
func (e *argError) Unwrap() error { return e.err }

func isObject(raw json.RawMessage) bool { return jsonKind(raw) == "object" }

// isEmptyObject reports whether the message has no named arguments.
func isEmptyObject(raw json.RawMessage) bool {
	b := bytes.TrimSpace(raw)
	return len(b) == 0 || b[0] == '{' && len(bytes.TrimSpace(b[1:])) == 1 && b[len(b)-1] == '}'
}

// jsonKind names the type of a JSON value by its first byte.
func jsonKind(raw json.RawMessage) string {
	b := bytes.TrimSpace(raw)
	if len(b) == 0 {
		return "nothing"
	}
	switch b[0] {
	case '{':
		return "object"
	case '[':
		return "array"
	case '"':
		return "string"
	case 't', 'f':
		return "bool"
	case 'n':
		return "null"
	default:
		return "number"
	}
}
