package display

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// When is a moment, or - for one that is not known.
func When(t *time.Time) string {
	if t == nil {
		return "-"
	}
	return t.UTC().Format(time.RFC3339)
}

// Word is a name in a table, - for none.
func Word(s string) string {
	if s == "" {
		return "-"
	}
	return Printable(s)
}

// Count is "1 error", "2 errors".
func Count(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// Known is a number, or - for one that is not known.
func Known(n *int) string {
	if n == nil {
		return "-"
	}
	return strconv.Itoa(*n)
}

// Printable is a name without what a terminal would take for commands.
func Printable(name string) string {
	if quoted := strconv.Quote(name); quoted != `"`+name+`"` || name == "" {
		return quoted
	}
	return name
}

// Harmless is text on one line without what a terminal would take for commands.
func Harmless(text string) string {
	if !strings.ContainsFunc(text, unseen) {
		return text
	}
	return strconv.Quote(text)
}

// BytesText is a number of bytes for people.
func BytesText(n int64) string {
	units := []string{"B", "KiB", "MiB", "GiB", "TiB"}
	f, i := float64(n), 0
	for ; f >= 1024 && i < len(units)-1; i++ {
		f /= 1024
	}
	if i == 0 {
		return fmt.Sprintf("%d B", n)
	}
	return fmt.Sprintf("%.1f %s", f, units[i])
}

// ShellWord is a word for a shell.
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

