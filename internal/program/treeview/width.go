package treeview

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/charmbracelet/x/ansi"
)

// Width returns how many cells s takes in a terminal. It counts rune by rune, so that widths add up. A terminal
// that counts by grapheme may find rare scripts longer.
func Width(s string) int { return ansi.StringWidthWc(s) }

// Truncate shortens a line to width, ending in "…", and keeps its escape sequences. ansi.TruncateWc is
// not used because it counts graphemes to decide whether to truncate.
func Truncate(s string, width int) string {
	if Width(s) <= width {
		return s
	}
	var b strings.Builder
	used := 0
	full := false
	for i := 0; i < len(s); {
		size := attribute(s[i:])
		if size > 0 {
			b.WriteString(s[i : i+size])
			i += size
			continue
		}
		_, size = utf8.DecodeRuneInString(s[i:])
		cells := Width(s[i : i+size])
		switch {
		case full:
		case used+cells <= width-1:
			used += cells
			b.WriteString(s[i : i+size])
		default:
			full = true
			if width > 0 {
				b.WriteString("…")
			}
		}
		i += size
	}
	return b.String()
}

// attribute returns the length of the escape sequence at the start of s, or 0. Only colour and style
// sequences occur.
func attribute(s string) int {
	if !strings.HasPrefix(s, "\x1b[") {
		return 0
	}
	return strings.IndexByte(s, 'm') + 1
}

// clean makes s safe to print on one terminal line. Each whitespace character becomes a space, and
// unprintable characters become Go escapes.
func clean(s string) string { return strings.TrimSpace(indented(s)) }

// indented is like clean, but keeps leading spaces, which tracebacks need.
func indented(s string) string {
	var b strings.Builder
	for i, r := range s {
		switch {
		case r == '\n' || r == '\t' || r == '\r' || unicode.Is(unicode.Zs, r):
			b.WriteByte(' ')
		case r == utf8.RuneError && !strings.HasPrefix(s[i:], "\uFFFD"):
			b.WriteString(`\x` + strconv.FormatUint(uint64(s[i])|0x100, 16)[1:])
		case unicode.IsControl(r) || unicode.In(r, unicode.Cf, unicode.Zl, unicode.Zp):
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'")) // includes bidirectional overrides
		default:
			b.WriteRune(r)
		}
	}
	return strings.TrimRight(b.String(), " ")
}
