package display

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"unicode"
	"unicode/utf16"
)

// unseen reports whether a terminal would take r for a command, or a reader would not see
// it: control characters, and those that change the direction of text or have no width.
func unseen(r rune) bool {
	return unicode.IsControl(r) || unicode.In(r, unicode.Cf, unicode.Zl, unicode.Zp)
}

// Invisible is unseen without white space.
func Invisible(r rune) bool { return r != '\n' && r != '\t' && r != '\r' && unseen(r) }

// WriteJSON writes v and a newline. Text in it controls no terminal: encoding/json escapes
// only the control characters of ASCII, but for DEL.
func WriteJSON(w io.Writer, v any, indent string) error {
	text, err := EncodeJSON(v, indent)
	if err == nil {
		_, err = w.Write(Escaped(text))
	}
	return err
}

// EncodeJSON returns v as JSON, with invisible characters escaped.
func EncodeJSON(v any, indent string) ([]byte, error) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetIndent("", indent)
	enc.SetEscapeHTML(false)
	err := enc.Encode(v)
	return b.Bytes(), err
}

// JSON is v as WriteJSON has it, without the newline; for what JSON cannot carry, as Go
// prints it.
func JSON(v any) string {
	var b bytes.Buffer
	if err := WriteJSON(&b, v, ""); err != nil {
		return Harmless(fmt.Sprint(v))
	}
	return string(bytes.TrimSuffix(b.Bytes(), []byte("\n")))
}

// Escaped is JSON with the escapes of what is not to be seen as it is: the same for every
// reader, since such characters are in strings only.
func Escaped(text []byte) []byte {
	return EscapeWith(text, func(r rune) string {
		high, low := utf16.EncodeRune(r)
		return fmt.Sprintf(`\u%04x\u%04x`, high, low)
	})
}

// EscapeWith writes \uXXXX, or what large says for a character that has more digits.
func EscapeWith(text []byte, large func(rune) string) []byte {
	if !bytes.ContainsFunc(text, Invisible) {
		return text
	}
	var b bytes.Buffer
	for _, r := range string(text) {
		switch {
		case !Invisible(r):
			b.WriteRune(r)
		case r > 0xffff:
			b.WriteString(large(r))
		default:
			fmt.Fprintf(&b, `\u%04x`, r)
		}
	}
	return b.Bytes()
}
