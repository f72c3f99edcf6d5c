package task

import (
	"bytes"
	"encoding"
	"encoding/json"
	"fmt"
	"math/big"
	"reflect"

	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/jsonloss"
)

// checkRoundTrip returns an error if decoding text, the JSON of a, does not give a again.
func checkRoundTrip[A any](a A, text []byte) error {
	if err := jsonloss.CheckEncoded(a, text); err != nil { // the comparison does not look into interfaces
		return err
	}
	var back A
	_ = json.Unmarshal(text, &back) // the comparison finds what was not decoded
	if where := difference(reflect.ValueOf(&a).Elem(), reflect.ValueOf(&back).Elem()); where != "" {
		return fmt.Errorf("%T%s", a, where)
	}
	return nil
}

const changedByJSON = " would be changed by JSON"

// difference returns the path of the first part of sent that got lacks, followed by the reason. It
// returns "" if they are equal. Nil and empty slices and maps are equal.
func difference(sent, got reflect.Value) string {
	switch kind := sent.Kind(); {
	case kind == reflect.Pointer && !sent.IsNil() && !got.IsNil():
		return difference(sent.Elem(), got.Elem())
	case kind == reflect.Pointer && !sent.IsNil() && encodesItself(sent.Type().Elem()):
		return "" // its own method has chosen null
	case kind == reflect.Pointer:
		return changedUnless(sent.IsNil() == got.IsNil())
	case encodesItself(sent.Type()) && kind != reflect.Interface:
		return "" // the type defines its own format, and what is equal in it
	case kind == reflect.Interface:
		return changedUnless(sent.IsNil() || sameJSON(sent.Interface(), got.Interface()))
	case kind == reflect.Struct:
		return fieldDifference(sent, got)
	case kind == reflect.Slice, kind == reflect.Array, kind == reflect.Map:
		return elementDifference(sent, got)
	}
	return changedUnless(sent.Equal(got))
}

func changedUnless(equal bool) string {
	if equal {
		return ""
	}
	return changedByJSON
}

func encodesItself(t reflect.Type) bool {
	t = reflect.PointerTo(t)
	return t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

func fieldDifference(sent, got reflect.Value) string {
	t := sent.Type()
	for i := range t.NumField() {
		f := t.Field(i)
		where := ""
		switch {
		case f.Tag.Get("json") == "-":
		case f.IsExported(), f.Anonymous && f.Type.Kind() == reflect.Struct:
			where = difference(sent.Field(i), got.Field(i))
		case !sent.Field(i).IsZero() && !jsonloss.IsProtobuf(t):
			where = ` is not exported, so it would be lost: export it, or tag it json:"-"`
		}
		if where != "" {
			return "." + f.Name + where
		}
	}
	return ""
}

func elementDifference(sent, got reflect.Value) string {
	switch {
	case sent.Kind() == reflect.Map && encodesItself(sent.Type().Key()):
		return ""
	case sent.Len() != got.Len():
		return changedByJSON
	case sent.Kind() == reflect.Slice && sent.Type().Elem().Kind() == reflect.Uint8:
		return ""
	case sent.Kind() == reflect.Map:
		for key, value := range sent.Seq2() {
			where := changedByJSON
			if other := got.MapIndex(key); other.IsValid() {
				where = difference(value, other)
			}
			if where != "" {
				return fmt.Sprintf("[%q]%s", clip.Text(fmt.Sprint(key), 64), where)
			}
		}
		return ""
	}
	for i := range sent.Len() {
		if where := difference(sent.Index(i), got.Index(i)); where != "" {
			return fmt.Sprintf("[%d]%s", i, where)
		}
	}
	return ""
}

// sameJSON reports whether two values have the same JSON, apart from the order of keys and the
// notation of numbers. An interface receives only JSON's own types, so no more can be expected of it.
func sameJSON(a, b any) bool {
	var both [2]any
	text, _ := json.Marshal([2]any{a, b}) // a has been encoded before, and b was decoded from that
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	return d.Decode(&both) == nil && reflect.DeepEqual(exactNumbers(both[0]), exactNumbers(both[1]))
}

// exactNumbers rewrites the numbers in a decoded JSON value in one notation.
func exactNumbers(value any) any {
	switch v := value.(type) {
	case json.Number:
		if r, ok := new(big.Rat).SetString(string(v)); ok {
			return json.Number(r.String())
		}
	case []any:
		for i := range v {
			v[i] = exactNumbers(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = exactNumbers(v[key])
		}
	}
	return value
}
