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

	"github.com/magne-actors/magne-actors/internal/rawjson"
)

// Most arguments are numbers and plain texts, and this file sets those without encoding/json.
// Whatever else comes, and every mistake, is left to that package, so the result is always its.

// shallow is how deep arguments may be nested to be taken apart here.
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

// unmarshal is json.Unmarshal of one valid value.
func unmarshal(raw json.RawMessage, v reflect.Value) error {
	if setScalar(raw, v) {
		return nil
	}
	// A copy: an UnmarshalJSON may write into what it gets, and a retry needs the message.
	return json.Unmarshal(bytes.Clone(raw), v.Addr().Interface())
}

// setScalar reports whether it has set v to a valid value.
func setScalar(raw json.RawMessage, v reflect.Value) bool {
	switch {
	case v.Type().PkgPath() != "": // it may have methods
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

// keysOf has the fields of a struct by their quoted names in JSON. It is nil where the finer
// rules of encoding/json apply: embedded structs, odd or equal names, numbers in strings.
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

// setScalars reports whether it has set the fields of v to all that an object has. If not, v is
// still zero.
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
