package jsonloss

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"github.com/magne-actors/magne-actors/internal/clip"
)

// maxDepth ends a cycle through fields that encoding/json leaves out.
const maxDepth = 1000

// search looks for a part of a value that has a problem.
type search struct {
	// problem describes what is wrong with one part, or returns "".
	problem func(v reflect.Value) string
	// isOpaque reports whether a value converts itself.
	isOpaque func(v reflect.Value) bool
}

// in returns the path of the first part of v that has a problem, followed by that problem, or "".
func (s *search) in(v reflect.Value, depth int) string {
	if !v.IsValid() || depth > maxDepth || mayHaveMethods(v.Type()) && s.isOpaque(v) {
		return ""
	}
	if problem := s.problem(v); problem != "" {
		return problem
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return s.in(v.Elem(), depth+1)
	case reflect.Struct:
		return s.inFields(v, depth+1)
	case reflect.Map:
		return s.inEntries(v, depth+1)
	case reflect.Slice, reflect.Array:
		return s.inElements(v, depth+1)
	default:
		return ""
	}
}

// mayHaveMethods saves the slow search for methods in types such as string and map[string]any. The methods of an
// interface are those of its value.
func mayHaveMethods(t reflect.Type) bool {
	kind := t.Kind()
	return kind == reflect.Pointer || kind == reflect.Struct || kind != reflect.Interface && t.PkgPath() != ""
}

func (s *search) inFields(v reflect.Value, depth int) string {
	for _, f := range fieldsOf(v.Type()) {
		field, _ := v.FieldByIndexErr(f.Index) // it is invalid below an embedded pointer that is nil
		if where := s.in(field, depth); where != "" {
			return "." + f.Name + where
		}
	}
	return ""
}

func (s *search) inEntries(v reflect.Value, depth int) string {
	for key, value := range v.Seq2() {
		where := s.in(value, depth)
		if where == "" && key.Kind() == reflect.String {
			where = s.problem(key)
		}
		if where != "" {
			return fmt.Sprintf("[%q]%s", clip.Text(fmt.Sprint(key), 64), where)
		}
	}
	return ""
}

func (s *search) inElements(v reflect.Value, depth int) string {
	if isNumeric := v.Type().Elem().Kind() <= reflect.Complex128; isNumeric {
		return ""
	}
	for i := range v.Len() {
		if where := s.in(v.Index(i), depth); where != "" {
			return fmt.Sprintf("[%d]%s", i, where)
		}
	}
	return ""
}

// fieldsOf returns the fields of a struct that JSON has, with those of embedded structs in place of these.
func fieldsOf(t reflect.Type) (fields []reflect.StructField) {
	var handled []int // the index of an embedded struct whose fields are not promoted in JSON
	for _, f := range reflect.VisibleFields(t) {
		if handled != nil && len(f.Index) > len(handled) && slices.Equal(f.Index[:len(handled)], handled) {
			continue
		}
		tag := f.Tag.Get("json")
		if f.Anonymous && tag == "" && isStruct(f.Type) {
			continue
		}
		handled = f.Index
		if f.IsExported() && tag != "-" {
			fields = append(fields, f)
		}
	}
	return fields
}

func isStruct(t reflect.Type) bool {
	return t.Kind() == reflect.Struct || t.Kind() == reflect.Pointer && t.Elem().Kind() == reflect.Struct
}

// encodesItself is false for a value that is not addressable and has the method only on its pointer, because
// encoding/json does not call that method.
func encodesItself(v reflect.Value) bool {
	t := v.Type()
	if v.CanAddr() && t.Kind() != reflect.Pointer {
		t = reflect.PointerTo(t)
	}
	return t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

func decodesItself(v reflect.Value) bool {
	return reflect.PointerTo(v.Type()).Implements(reflect.TypeFor[json.Unmarshaler]())
}
