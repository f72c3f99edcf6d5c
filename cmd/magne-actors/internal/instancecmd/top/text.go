package top

import (
	"strings"
	"unicode/utf8"

	"github.com/magne-actors/magne-actors/internal/program/treeview"
)

// The attributes that lines have.
const (
	bold    = "\x1b[1m"
	faint   = "\x1b[2m"
	reverse = "\x1b[7m"
	plain   = "\x1b[0m"
)

// clean makes text from the instance safe for a table cell. It also removes the variation selector
// U+FE0F, which would widen the preceding character.
func clean(s string) string { return narrow(treeview.Clean(s)) }

func narrow(s string) string { return strings.ReplaceAll(s, "\ufe0f", "") }

// end returns the longest suffix of s that fits into width. s must not contain escape sequences.
func end(s string, width int) string {
	for treeview.Width(s) > max(width, 0) {
		_, size := utf8.DecodeRuneInString(s)
		s = s[size:]
	}
	return s
}

// pad cuts or fills text to a width.
func pad(text string, width int, right bool) string {
	text = treeview.Truncate(text, width)
	blanks := strings.Repeat(" ", max(width-treeview.Width(text), 0))
	if right {
		return blanks + text
	}
	return text + blanks
}
