package task

import (
	"encoding/json"
	"fmt"
	"reflect"
)

// Arguments are the arguments of a message from which [Func] makes a again: the inverse of
// what Func does. The fields of a struct and the keys of a map are named arguments, so that
// handlers in other languages get them by name, the elements of a slice positional ones, and
// any other value is a single one. The error says what encoding/json cannot encode.
func Arguments[A any](a A) (args, kwargs json.RawMessage, err error) {
	text, err := json.Marshal(a)
	if err != nil {
		return nil, nil, fmt.Errorf("the arguments (%T) are no JSON: %w", a, err)
	}
	t := pointee[A]()
	none := string(text) == "null"
	switch shape := shapeOf(t); {
	case shape == shapeOne:
		return fmt.Appendf(nil, "[%s]", text), nil, nil
	case none && shape == shapeList && t.Kind() == reflect.Array:
		return nil, nil, fmt.Errorf("the arguments (%T) are nil, and %v has %d", a, t, t.Len())
	case none:
		return nil, nil, nil
	case shape == shapeList:
		return text, nil, nil
	default:
		return nil, text, nil
	}
}

// IntoOf is where a result of the type A goes for [Func] to make an A of it again.
func IntoOf[A any]() Into {
	switch shapeOf(pointee[A]()) {
	case shapeOne:
		return "0"
	case shapeList:
		return IntoArgs
	default:
		return IntoKwargs
	}
}

func pointee[A any]() reflect.Type {
	t := reflect.TypeFor[A]()
	for t.Kind() == reflect.Pointer && !decodesItself(t) {
		t = t.Elem()
	}
	return t
}
