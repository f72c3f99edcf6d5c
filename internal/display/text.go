package display

import (
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Word formats a name for a table cell with Printable. It returns "-" for an empty name.
func Word(s string) string {
	if s == "" {
		return "-"
	}
	return Printable(s)
}

// Printable returns name unchanged if it is safe to print. It quotes and escapes a name that is empty
// or contains control characters, quotes or backslashes.
func Printable(name string) string {
	if quoted := strconv.Quote(name); quoted != `"`+name+`"` || name == "" {
		return quoted
	}
	return name
}

// Harmless quotes and escapes text if it contains line breaks or other control or invisible
// characters, or is not UTF-8.
func Harmless(text string) string {
	if utf8.ValidString(text) && !strings.ContainsFunc(text, needsEscape) {
		return text
	}
	return strconv.Quote(text)
}

// Lines escapes the invisible characters and invalid bytes in a text of several lines. Only line feeds
// and tabs remain.
func Lines(text string) string {
	var b strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		char := text[:size]
		if r == '\r' || Invisible(r) || !utf8.ValidString(char) {
			char = strings.Trim(strconv.Quote(char), `"`)
		}
		b.WriteString(char)
		text = text[size:]
	}
	return b.String()
}

// ShellWord quotes a word, if necessary, so that it can be pasted into a shell command.
func ShellWord(word string) string {
	if regexp.MustCompile(`^[A-Za-z0-9_./:@%+=-]+$`).MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(Harmless(word), "'", `'\''`) + "'"
}

// FileName is how messages call a configuration file.
func FileName(file string) string {
	if file == "-" {
		return "stdin"
	}
	return file
}

// Capital returns text with a capital first letter.
func Capital(text string) string {
	if text == "" {
		return ""
	}
	first, size := utf8.DecodeRuneInString(text)
	return string(unicode.ToUpper(first)) + text[size:]
}
