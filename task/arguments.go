package task

import (
	"encoding/json"
	"fmt"
	"reflect"
)

// Arguments encodes a as message arguments; it is the inverse of the decoding that [Func] does.
// Struct fields and map keys become named arguments, so handlers in other languages get them by name.
// Slice elements become positional arguments, and any other value becomes a single positional
// argument. It fails if encoding/json cannot encode a, or if a would not be decoded as an equal value.
func Arguments[A any](a A) (args, kwargs json.RawMessage, err error) {
	text, err := json.Marshal(a)
	if err != nil {
		return nil, nil, fmt.Errorf("the arguments (%T) are no JSON: %w", a, err)
	}
	if err := checkRoundTrip(a, text); err != nil {
		return nil, nil, fmt.Errorf("the arguments would not arrive unchanged: %w", err)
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

// IntoOf returns where a chain must put a result of type A in the next step's arguments, so that
// [Func] decodes it as an A.
//
// It is for internal use, and may change in any release.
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
