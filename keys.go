package magne

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/task"
)

// This file compares the keys Job.Unique and Job.Per with the fields of a job's arguments.

// keyNames returns the named arguments that the job's keys select.
func (j Job[A]) keyNames() (names []string) {
	for _, key := range []actors.Key{j.Unique, j.Per} {
		if name, ok := strings.CutPrefix(string(key), "kwarg:"); ok {
			names = append(names, name)
		}
	}
	return names
}

// jsonFields returns the fields of A by their JSON names. It returns nil unless A is a struct that is
// encoded field by field.
func jsonFields[A any]() map[string]reflect.StructField {
	if task.IntoOf[A]() != task.IntoKwargs {
		return nil
	}
	return fieldsOf(reflect.TypeFor[A]())
}

// fieldsOf is like jsonFields for a type at any depth.
func fieldsOf(t reflect.Type) map[string]reflect.StructField {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	encodesItself := reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]())
	if t.Kind() != reflect.Struct || encodesItself {
		return nil
	}
	fields := map[string]reflect.StructField{}
	addFields(fields, t, map[reflect.Type]bool{})
	return fields
}

// addFields adds the fields of t and of the structs that it embeds. reflect.VisibleFields would leave out a
// field whose Go name is hidden although its JSON name is not.
func addFields(fields map[string]reflect.StructField, t reflect.Type, seen map[reflect.Type]bool) {
	seen[t] = true
	var embedded []reflect.Type
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		inner := f.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		_, hidden := fields[cmp.Or(name, f.Name)]
		if f.Anonymous && name == "" && inner.Kind() == reflect.Struct {
			embedded = append(embedded, inner)
		} else if f.IsExported() && f.Tag.Get("json") != "-" && !hidden {
			fields[cmp.Or(name, f.Name)] = f
		}
	}
	for _, inner := range embedded {
		if !seen[inner] {
			addFields(fields, inner, seen)
		}
	}
}

// resolve splits a key's name at the dots that lead into nested fields. It also returns the fields among which
// the last part belongs, or nil if they are unknown.
func resolve(fields map[string]reflect.StructField, name string) (_ map[string]reflect.StructField, path []string) {
	for {
		outer, inner, isNested := strings.Cut(name, ".")
		_, hasWhole := fields[name]
		f, hasOuter := fields[outer]
		if hasWhole || !isNested || !hasOuter {
			return fields, append(path, name)
		}
		path = append(path, outer)
		fields = fieldsOf(f.Type)
		name = inner
	}
}

// checkKeys returns an error for a key that no job can have, because the handler would reject such an
// argument. It only warns if a sender in another language could still supply the key.
func (j Job[A]) checkKeys(log *slog.Logger) error {
	for _, key := range j.keyNames() {
		fields, path := resolve(jsonFields[A](), key)
		last := path[len(path)-1]
		names := slices.Sorted(maps.Keys(fields))
		if fields == nil || slices.Contains(names, last) {
			continue
		}
		err := fmt.Errorf("job %q: the key kwarg:%s is not the JSON name of a field of %v: use one of %q in place of %q", j.Name, key, reflect.TypeFor[A](), names, last)
		first, _, _ := strings.Cut(last, ".")
		differsInCase := slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, last) || strings.EqualFold(name, first) })
		if !differsInCase && !j.IgnoreUnknownFields {
			return err
		}
		log.Warn("the jobs that this program sends have no value for their key", "err", err)
	}
	return nil
}

// arguments is task.Arguments, but also sends a key's 0 or false that omitempty has left out. The job
// would otherwise have no key.
func (j Job[A]) arguments(a A) (args, kwargs json.RawMessage, err error) {
	args, kwargs, err = task.Arguments(a)
	for _, name := range j.keyNames() {
		fields, path := resolve(jsonFields[A](), name)
		if zero := omittedZero(fields[path[len(path)-1]]); zero != nil {
			kwargs = withDefault(kwargs, path, zero)
		}
	}
	return args, kwargs, err
}

// withDefault adds a field to a JSON object or to one nested in it, if that object exists and lacks the field.
func withDefault(object json.RawMessage, path []string, value json.RawMessage) json.RawMessage {
	var sent map[string]json.RawMessage
	if json.Unmarshal(object, &sent) != nil || sent == nil {
		return object
	}
	old := sent[path[0]]
	switch {
	case len(path) > 1:
		value = withDefault(old, path[1:], value)
	case old != nil:
		return object
	}
	if bytes.Equal(value, old) {
		return object
	}
	sent[path[0]] = value
	changed, _ := json.Marshal(sent) // all values are valid JSON
	return changed
}

// omittedZero returns the JSON of the zero value if f is a number or a bool that omits it, and otherwise nil.
func omittedZero(f reflect.StructField) json.RawMessage {
	tag := f.Tag.Get("json")
	if !strings.Contains(tag, ",omit") || f.Type.Kind() > reflect.Float64 {
		return nil
	}
	zero, err := json.Marshal(reflect.Zero(f.Type).Interface())
	if err != nil {
		return nil
	}
	if strings.Contains(tag, ",string") {
		return fmt.Appendf(nil, "%q", zero)
	}
	return zero
}
