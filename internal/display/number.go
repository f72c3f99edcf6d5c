package display

import (
	"fmt"
	"strconv"
)

type integer interface{ int | int64 | uint64 }

// Plural returns one if n is 1, and otherwise many.
func Plural[N integer](n N, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

// Count returns a number with its noun, in the plural if needed: "1 error", "1240 errors".
func Count[N integer](n N, noun string) string { return CountPhrase(n, noun, noun+"s") }

// CountPhrase is like Count, for words whose plural needs more than an s: "1 job waits", "2 jobs wait".
func CountPhrase[N integer](n N, one, many string) string {
	return fmt.Sprint(n, " ", Plural(n, one, many))
}

// Quantity is like Count, but has thousands separators, as the web UI and health reports do: "1,240 errors".
func Quantity[N integer](n N, noun string) string { return Number(n) + " " + Plural(n, noun, noun+"s") }

// Times returns "once", "2 times" and so on.
func Times(n int) string { return Plural(n, "once", Count(n, "time")) }

// Number formats a count with thousands separators: 1,240.
func Number[N integer](n N) string {
	text := strconv.FormatInt(int64(max(n, 0)), 10)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// Known formats a number. It returns "-" for nil.
func Known[N integer](n *N) string {
	if n == nil {
		return "-"
	}
	return fmt.Sprint(*n)
}

// BytesText formats a size with a binary unit, such as "1.5 GiB".
func BytesText(n int64) string {
	units := []string{"B", "KiB", "MiB", "GiB", "TiB"}
	f := float64(n)
	i := 0
	for ; f >= 1024 && i < len(units)-1; i++ {
		f /= 1024
	}
	if i == 0 {
		return fmt.Sprintf("%d B", n)
	}
	return fmt.Sprintf("%.1f %s", f, units[i])
}

// ShortBytes formats a number of bytes for a narrow column: 512K, 148M, 1.2G.
func ShortBytes(bytes int64) string {
	switch {
	case bytes < 1<<20:
		return strconv.FormatInt(bytes>>10, 10) + "K"
	case bytes < 1000<<20:
		return strconv.FormatInt(bytes>>20, 10) + "M"
	}
	return strconv.FormatFloat(float64(bytes)/(1<<30), 'f', 1, 64) + "G"
}
