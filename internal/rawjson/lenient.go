package rawjson

import "encoding/json"

// ID is a string that can also be decoded from a number.
type ID string

// UnmarshalJSON keeps a number as it is written.
func (id *ID) UnmarshalJSON(value []byte) error {
	if IsNumber(value) {
		*id = ID(value)
		return nil
	}
	return json.Unmarshal(value, (*string)(id))
}

// Strings is an object of strings that can also be decoded from an empty array.
type Strings map[string]string

// UnmarshalJSON leaves s unchanged for an empty array.
func (s *Strings) UnmarshalJSON(value []byte) error {
	if IsEmptyArray(value) {
		return nil
	}
	return json.Unmarshal(value, (*map[string]string)(s))
}

// IsNumber reports whether a valid JSON value is a number.
func IsNumber(value []byte) bool {
	c := At(value, 0)
	return c == '-' || '0' <= c && c <= '9'
}

// IsEmptyArray reports whether a JSON value is [], which is also how PHP writes an empty object.
func IsEmptyArray(value []byte) bool {
	return At(value, 0) == '[' && At(value, skipSpace(value, 1)) == ']'
}
