package display

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"unicode"
	"unicode/utf16"
)

// needsEscape reports whether r is a control character, has no width, or changes the direction of
// text.
func needsEscape(r rune) bool {
	return unicode.IsControl(r) || r > unicode.MaxASCII && unicode.In(r, unicode.Cf, unicode.Zl, unicode.Zp)
}

// Invisible reports whether r is a control or formatting character other than a tab or line break.
func Invisible(r rune) bool { return r != '\n' && r != '\t' && r != '\r' && needsEscape(r) }

// WriteJSON writes v as JSON, followed by a newline. It escapes all invisible characters, whereas
// encoding/json escapes only the ASCII control characters below the space.
func WriteJSON(w io.Writer, v any, indent string) error {
	text, err := EncodeJSON(v, indent)
	if err == nil {
		_, err = w.Write(Escaped(text))
	}
	return err
}

// EncodeJSON returns v as JSON, without escaping HTML. Pass the result to Escaped before printing it.
func EncodeJSON(v any, indent string) ([]byte, error) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetIndent("", indent)
	enc.SetEscapeHTML(false)
	err := enc.Encode(v)
	return b.Bytes(), err
}

// JSON returns v as one line of escaped JSON. A value that JSON cannot represent is formatted with
// fmt.Sprint.
func JSON(v any) string {
	var b bytes.Buffer
	if err := WriteJSON(&b, v, ""); err != nil {
		return Harmless(fmt.Sprint(v))
	}
	return string(bytes.TrimSuffix(b.Bytes(), []byte("\n")))
}

// Escaped replaces the invisible characters in JSON text with \u escapes. The meaning does not
// change, because such characters occur only inside strings.
func Escaped(text []byte) []byte {
	return EscapeWith(text, func(r rune) string {
		high, low := utf16.EncodeRune(r)
		return fmt.Sprintf(`\u%04x\u%04x`, high, low)
	})
}

// EscapeWith replaces invisible characters with \uXXXX. It calls large to escape those above U+FFFF.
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
