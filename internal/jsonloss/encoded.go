package jsonloss

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"
	"unicode/utf8"
)

// CheckEncoded returns an error if text, which json.Marshal has made of v, has lost a part of v altogether or has
// changed a string. A struct that has exported fields may lose its other fields.
func CheckEncoded(v any, text []byte) error {
	if !bytes.Contains(text, []byte("{}")) && !bytes.Contains(text, []byte(`\ufffd`)) {
		return nil
	}
	s := search{problem: lossOf, isOpaque: encodesItself}
	if where := s.in(reflect.ValueOf(v), 0); where != "" {
		return fmt.Errorf("%T%s", v, where)
	}
	return nil
}

func lossOf(v reflect.Value) string {
	switch kind := v.Kind(); {
	case kind == reflect.String && !utf8.ValidString(v.String()):
		return " is not UTF-8: convert it, or use []byte"
	case kind != reflect.Struct || hasFields(v.Type()):
		return ""
	case reflect.PointerTo(v.Type()).Implements(reflect.TypeFor[error]()):
		return " is an error, which would arrive as {}: use the text of its method Error"
	case hasHiddenValue(v) && !IsProtobuf(v.Type()):
		return fmt.Sprintf(" is a %v, which has no exported fields and would arrive as {}: convert it", v.Type())
	}
	return ""
}

func hasFields(t reflect.Type) bool {
	for f := range t.Fields() {
		if f.IsExported() && !f.Anonymous && f.Tag.Get("json") != "-" { // the usual case, which needs no list of fields
			return true
		}
	}
	return len(fieldsOf(t)) > 0
}

func hasHiddenValue(v reflect.Value) bool {
	for f, value := range v.Fields() {
		if !f.IsExported() && f.Tag.Get("json") != "-" && !value.IsZero() {
			return true
		}
	}
	return false
}

// IsProtobuf reports whether a struct is a generated message, whose unexported fields are only caches.
func IsProtobuf(t reflect.Type) bool {
	return t.NumField() > 0 && strings.HasPrefix(t.Field(0).Type.PkgPath(), "google.golang.org/protobuf/")
}
