package jsonloss

import (
	"encoding/json"
	"errors"
	"reflect"
	"strconv"
)

// Unmarshal is json.Unmarshal followed by CheckDecoded.
func Unmarshal(text []byte, into any) error {
	if err := json.Unmarshal(text, into); err != nil {
		return err
	}
	return CheckDecoded(text, into)
}

// CheckDecoded returns an error if decoding text into v has rounded an integer that an interface holds. A field of
// the type float64 has asked for that. An integer that keeps its digits is accepted, because Go and JavaScript write
// large floats in that way.
func CheckDecoded(text []byte, v any) error {
	rounded := roundedIntegers(text)
	if rounded == nil {
		return nil
	}
	s := search{isOpaque: decodesItself, problem: func(v reflect.Value) string {
		if v.Kind() == reflect.Interface && v.Elem().Kind() == reflect.Float64 && rounded[v.Elem().Float()] {
			return " would round an integer: use int64, json.Number or json.RawMessage in place of any"
		}
		return ""
	}}
	if where := s.in(reflect.ValueOf(v), 0); where != "" {
		return errors.New("value" + where)
	}
	return nil
}

// longInteger is the number of digits from which a float64 can change an integer.
const longInteger = 16

// roundedIntegers returns what a float64 makes of the integers whose digits it changes. It also finds some numbers
// inside strings.
func roundedIntegers(text []byte) (rounded map[float64]bool) {
	for i := longInteger - 1; i < len(text); i += longInteger {
		if !isDigit(text[i]) {
			continue
		}
		start := i
		for start > 0 && isDigit(text[start-1]) {
			start--
		}
		if start > 0 && text[start-1] == '-' {
			start--
		}
		for i < len(text) && isDigit(text[i]) {
			i++
		}
		isInteger := (start == 0 || isSeparator(text[start-1])) && (i == len(text) || isSeparator(text[i]))
		if i-start < longInteger || !isInteger {
			continue
		}
		digits := string(text[start:i])
		if f, err := strconv.ParseFloat(digits, 64); err == nil && strconv.FormatFloat(f, 'f', -1, 64) != digits {
			if rounded == nil {
				rounded = map[float64]bool{}
			}
			rounded[f] = true
		}
	}
	return rounded
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func isSeparator(c byte) bool {
	return c <= ' ' || c == ',' || c == ':' || c == '[' || c == ']' || c == '}'
}
