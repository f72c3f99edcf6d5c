package clip

import (
	"fmt"
	"strings"
)

// Text returns s if it has at most n bytes. Otherwise it returns the valid UTF-8 in the first n
// bytes, followed by "...".
func Text(s string, n int) string {
	if len(s) <= n {
		return s
	}
	return Prefix(s, n) + "..."
}

// Prefix returns the valid UTF-8 in the first n bytes of s.
func Prefix(s string, n int) string { return strings.ToValidUTF8(s[:min(len(s), n)], "") }

// List joins the first n names, and counts the others: "a, b and 3 more".
func List(names []string, n int) string {
	if len(names) <= n {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:n], ", "), len(names)-n)
}
