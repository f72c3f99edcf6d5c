package task

import (
	"bytes"
	"cmp"
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/magne-actors/magne-actors/internal/jsonloss"
	"github.com/magne-actors/magne-actors/internal/rawjson"
)

// Most arguments are numbers and plain strings, which this file decodes without encoding/json. All
// other values, and all invalid input, are left to encoding/json, so the result is always the same as
// with that package. BenchmarkFunc takes 0.6 µs, and 1.6 µs if encoding/json decodes the scalars.

// shallow is the maximum nesting depth of arguments that this file handles itself.
const shallow = 32

// positional appends the elements of a JSON array to room.
func positional(room []json.RawMessage, array json.RawMessage) ([]json.RawMessage, error) {
	if len(array) == 0 {
		return nil, nil
	}
	if rawjson.Check(array, '[', shallow) == nil {
		return rawjson.AppendElements(room, array), nil
	}
	var args []json.RawMessage
	err := json.Unmarshal(array, &args)
	return args, err
}

// unmarshal is jsonloss.Unmarshal of one valid value.
func unmarshal(raw json.RawMessage, v reflect.Value) error {
	if setScalar(raw, v) {
		return nil
	}
	// Pass a copy: an UnmarshalJSON method may modify its input, and a retry needs the original
	// message.
	return jsonloss.Unmarshal(bytes.Clone(raw), v.Addr().Interface())
}

// setScalar sets v from raw if v has a built-in scalar type and raw fits it, and reports whether it
// did.
func setScalar(raw json.RawMessage, v reflect.Value) bool {
	switch {
	case v.Type().PkgPath() != "": // a named type may have its own unmarshal method
		return false
	case v.CanInt():
		n, err := strconv.ParseInt(string(raw), 10, v.Type().Bits())
		v.SetInt(n)
		return err == nil
	case v.CanUint():
		n, err := strconv.ParseUint(string(raw), 10, v.Type().Bits())
		v.SetUint(n)
		return err == nil
	case v.CanFloat():
		n, err := strconv.ParseFloat(string(raw), v.Type().Bits())
		v.SetFloat(n)
		return err == nil
	case v.Kind() == reflect.String && raw[0] == '"' && utf8.Valid(raw):
		v.SetString(rawjson.Text(raw))
		return true
	case v.Kind() == reflect.Bool && (raw[0] == 't' || raw[0] == 'f'):
		v.SetBool(raw[0] == 't')
		return true
	}
	return false
}

// keysOf maps a struct's quoted JSON field names to field indices. It returns nil if the special
// rules of encoding/json apply: embedded structs, unusual or duplicate names, or the string option.
func keysOf(t reflect.Type) map[string]int {
	odd := func(r rune) bool { return r != '_' && !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	keys := map[string]int{}
	for i := range t.NumField() {
		f := t.Field(i)
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		key := `"` + cmp.Or(name, f.Name) + `"`
		if _, taken := keys[key]; taken || f.Anonymous || strings.ContainsFunc(name, odd) || strings.Contains(options, "string") {
			return nil
		}
		if f.IsExported() {
			keys[key] = i
		}
	}
	return keys
}

// setScalars sets the fields of v from a JSON object of scalars, and reports whether it handled every
// member. If not, v is left zero.
func setScalars(object json.RawMessage, keys map[string]int, v reflect.Value) bool {
	if keys == nil || rawjson.Check(object, '{', shallow) != nil {
		return false
	}
	c := rawjson.NewCursor(object)
	for key, value, ok := c.Next(); ok; key, value, ok = c.Next() {
		if i, known := keys[string(key)]; !known || !setScalar(value, v.Field(i)) {
			v.SetZero()
			return false
		}
	}
	return true
}
