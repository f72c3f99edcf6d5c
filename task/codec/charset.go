package codec

import (
	"bytes"
	"fmt"
	"mime"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

// charsetOf returns the charset in a content type in lower case, or "".
func charsetOf(contentType string) string {
	if !strings.Contains(contentType, ";") {
		return ""
	}
	_, parameters, _ := mime.ParseMediaType(contentType) // only the charset matters here, so other errors are ignored
	return strings.ToLower(parameters["charset"])
}

func isUTF8(charset string) bool {
	return slices.Contains([]string{"", "utf-8", "utf8", "utf_8", "utf-8-sig", "us-ascii", "ascii"}, charset)
}

// isCharset tells a charset in a content encoding from a word such as "binary".
func isCharset(name string) bool {
	return strings.HasPrefix(name, "utf") || encodingOf(name, nil) != nil
}

// encodingOf returns the encoding of a text, or nil if its charset is unknown. The name may be spelled as in Java or
// Python.
func encodingOf(charset string, text []byte) encoding.Encoding {
	name := strings.ReplaceAll(strings.ReplaceAll(charset, "-", ""), "_", "")
	switch {
	case name == "utf16be", name == "utf16" && bytes.HasPrefix(text, []byte{0}): // most texts begin with ASCII
		return unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
	case name == "utf16le", name == "utf16":
		return unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	case name == "iso88591", name == "latin1", name == "windows1252", name == "cp1252":
		// Publishers often declare ISO 8859-1 for windows-1252, which differs from it only in unused control characters.
		return charmap.Windows1252
	}
	return nil
}

// toUTF8 converts text by its byte order mark, or else by its charset.
func toUTF8(text []byte, charset string) ([]byte, error) {
	switch {
	case bytes.HasPrefix(text, []byte("\xef\xbb\xbf")):
		return text[3:], nil
	case bytes.HasPrefix(text, []byte("\xff\xfe")):
		return convert(text[2:], "utf-16le")
	case bytes.HasPrefix(text, []byte("\xfe\xff")):
		return convert(text[2:], "utf-16be")
	case isUTF8(charset), isJSON(text):
		return text, nil
	}
	return convert(text, charset)
}

func convert(text []byte, charset string) ([]byte, error) {
	e := encodingOf(charset, text)
	if e == nil {
		if isPlainASCII(text) {
			return text, nil
		}
		return nil, fmt.Errorf("charset %s: want utf-8, utf-16, iso-8859-1 or windows-1252", quote(charset))
	}
	converted, err := e.NewDecoder().Bytes(text)
	if err != nil || bytes.ContainsRune(converted, utf8.RuneError) && !encodesTo(e, converted, text) {
		return nil, fmt.Errorf("not valid text in the charset %s", quote(charset))
	}
	return converted, nil
}

// encodesTo tells the replacement characters of a text from those that a decoder has put in place of invalid bytes.
func encodesTo(e encoding.Encoding, converted, original []byte) bool {
	again, err := e.NewEncoder().Bytes(converted)
	return err == nil && bytes.Equal(again, original)
}

// isPlainASCII reports whether text means the same in all common charsets. UTF-32 has NUL bytes, and ISO 2022 has escapes.
func isPlainASCII(text []byte) bool {
	return !slices.ContainsFunc(text, func(c byte) bool { return c >= utf8.RuneSelf || c == 0 || c == 0x1b })
}
