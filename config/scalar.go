package config

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/magne-actors/magne-actors/internal/redact"
	"github.com/magne-actors/magne-actors/internal/units"
)

// scalar is a value as the user wrote it, after ${...} was replaced.
type scalar struct {
	text string
	// tag is the YAML type, such as !!str or !!int. It is empty for text from an environment variable
	// or ${...}, which is accepted for any type.
	tag string
	// hidden keeps the text out of messages.
	hidden bool
}

// show formats the value for an error message: truncated and without passwords, or "the value" if it is hidden.
func (s scalar) show() string {
	if s.hidden {
		return "the value"
	}
	const most = 40
	text := redact.Passwords(s.text)
	if r := []rune(text); len(r) > most {
		text = string(r[:most]) + "..."
	}
	if s.tag == "!!str" || s.tag == "" {
		return strconv.Quote(text)
	}
	return text
}

// is reports whether the value has one of the YAML types, or has no type.
func (s scalar) is(tags ...string) bool { return s.tag == "" || slices.Contains(tags, s.tag) }

// parse converts the text to the key's type: string, int, float64 or time.Duration. Its errors are
// shown to the user.
func (k *key) parse(s scalar) (any, error) {
	if v, found := k.words[s.text]; found && s.is("!!str") {
		return v, nil
	}
	v, err := k.value(s)
	if err != nil && k.words != nil {
		return nil, fmt.Errorf("%w, or %s", err, enumerate(sortedNames(k.words), "or"))
	}
	return v, err
}

// value is like parse, but does not accept the keywords in k.words.
func (k *key) value(s scalar) (any, error) {
	switch k.kind {
	case list:
		return parseList(k, s)
	case percent:
		return parsePercent(k, s)
	case rate:
		return parseRate(k, s)
	case whole:
		return parseWhole(k, s)
	case number:
		return parseNumber(k, s)
	case duration:
		return parseDuration(k, s)
	case size:
		return parseSize(k, s)
	case boolean:
		return parseBoolean(s)
	case jsonArray, jsonObject:
		return parseJSON(k, s)
	case argument:
		return parseArgument(s)
	default:
		return parseText(k, s)
	}
}

func parseText(k *key, s scalar) (any, error) {
	if !s.is("!!str") {
		return nil, fmt.Errorf("%s is %s where text is expected: write it in quotes", s.show(), typeName(s.tag))
	}
	if why, found := k.later[s.text]; found {
		return nil, fmt.Errorf("%s is not available in this version: %s", s.show(), why)
	}
	if k.enum != nil && !slices.Contains(k.enum, s.text) {
		return nil, fmt.Errorf("%s is not known: %s", s.show(), oneOf(s.text, k.enum))
	}
	if k.pattern != "" && k.enum == nil && !k.matches(s.text) {
		return nil, fmt.Errorf("%s does not fit: write %s", s.show(), k.patternDoc)
	}
	return s.text, nil
}

func parseBoolean(s scalar) (any, error) {
	word := strings.ToLower(s.text)
	if !s.is("!!bool") || word != "true" && word != "false" {
		return nil, fmt.Errorf("%s is neither true nor false: write one of them, without quotes", s.show())
	}
	return word == "true", nil
}

// parseArgument parses a queue argument as an integer, boolean or string, following its YAML type.
func parseArgument(s scalar) (any, error) {
	if n, err := strconv.ParseInt(s.text, 10, 64); err == nil && s.is("!!int") {
		return n, nil
	}
	if v, err := parseBoolean(s); err == nil {
		return v, nil
	}
	if !s.is("!!str") {
		return nil, fmt.Errorf("%s is neither a text nor a whole number, true or false: write a text in quotes", s.show())
	}
	return s.text, nil
}

func parseWhole(k *key, s scalar) (any, error) {
	digits := strings.ReplaceAll(s.text, "_", "")
	n, err := strconv.Atoi(digits)
	if errors.Is(err, strconv.ErrRange) && s.is("!!int", "!!float") {
		return nil, fmt.Errorf("%s is too large: at most %s is possible", s.show(), k.hi)
	}
	if !s.is("!!int") || err != nil || digits != strconv.Itoa(n) {
		return nil, fmt.Errorf("%s is not a whole number: write it in decimal digits, without quotes, for example %s", s.show(), k.example())
	}
	return bounded(k, s, n, strconv.Atoi)
}

func parseNumber(k *key, s scalar) (any, error) {
	f, err := strconv.ParseFloat(s.text, 64)
	if !s.is("!!int", "!!float") || err != nil || math.IsNaN(f) || math.IsInf(f, 0) {
		return nil, fmt.Errorf("%s is not a number: write it without quotes, for example %s", s.show(), k.example())
	}
	return bounded(k, s, f, func(t string) (float64, error) { return strconv.ParseFloat(t, 64) })
}

func parseDuration(k *key, s scalar) (any, error) {
	d, ok := units.ParseDuration(s.text)
	switch meant := units.SuggestDuration(s.text); {
	case ok && s.is("!!str"):
		return bounded(k, s, d, func(t string) (time.Duration, error) { d, _ := units.ParseDuration(t); return d, nil })
	case digitsOnly(s.text) && strings.HasSuffix(k.path, ".retry.max"):
		return nil, fmt.Errorf("%s has no unit: write max: %[2]ss for the longest backoff, or max_attempts: %[2]s for the number of attempts", s.show(), s.text)
	case digitsOnly(s.text):
		return nil, fmt.Errorf("%s has no unit: write %ss for seconds, or use ms, m or h", s.show(), s.text)
	case meant != "" && !s.hidden:
		return nil, fmt.Errorf("%s is not a duration: write %s", s.show(), meant)
	default:
		return nil, fmt.Errorf("%s is not a duration: write it like %s, 500ms or 1h30m", s.show(), k.example())
	}
}

func parseSize(k *key, s scalar) (any, error) {
	n, ok := byteCount(s.text)
	if !s.is("!!int", "!!str") || !ok {
		return nil, fmt.Errorf("%s is not a size: write bytes, or a whole number with B, KiB, MiB, GiB, kB, MB or GB, for example %s", s.show(), k.example())
	}
	return bounded(k, s, n, func(t string) (int, error) { n, _ := byteCount(t); return n, nil })
}

// parseList parses a list written as [a, b], the form used in defaults and environment variables.
func parseList(k *key, s scalar) ([]string, error) {
	var items []string
	if err := yaml.Unmarshal([]byte(s.text), &items); err != nil || items == nil {
		return nil, fmt.Errorf("%s is not a list: write it like %s", s.show(), k.example())
	}
	return items, nil
}

// parsePercent reads 150% as 1.5.
func parsePercent(k *key, s scalar) (any, error) {
	if _, ok := percentage(s.text); !ok || !s.is("!!str") {
		return nil, fmt.Errorf("%s is not a share: write it like %s", s.show(), k.example())
	}
	return boundedBy(k, s, percentage)
}

func percentage(s string) (float64, bool) {
	digits, found := strings.CutSuffix(s, "%")
	n, err := strconv.Atoi(digits)
	return float64(n) / 100, found && err == nil && digitsOnly(digits)
}

// parseRate reads a rate such as 500/s or 1000/d, and returns the number per second.
func parseRate(k *key, s scalar) (any, error) {
	if _, err := strconv.ParseFloat(s.text, 64); err == nil && s.is("!!int", "!!float") && !s.hidden {
		return nil, fmt.Errorf("%s has no unit: did you mean %s/s? There are also /m, /h and /d", s.show(), s.text)
	}
	if _, err := units.ParseRate(s.text); err != nil {
		return nil, fmt.Errorf("%s is not a rate: %w", s.show(), err)
	}
	return boundedBy(k, s, perSecond)
}

func perSecond(s string) (float64, bool) {
	r, err := units.ParseRate(s)
	return r.PerSecond(), err == nil
}

// boundedBy is like bounded, for a parser that cannot fail on the key's bounds.
func boundedBy(k *key, s scalar, read func(string) (float64, bool)) (any, error) {
	v, _ := read(s.text)
	return bounded(k, s, v, func(t string) (float64, error) { v, _ := read(t); return v, nil })
}

// byteCount reads 65536, 65_536, 64KiB, 64 KiB or 1MB.
func byteCount(s string) (int, bool) {
	units := map[string]int{"": 1, "B": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "kB": 1e3, "MB": 1e6, "GB": 1e9}
	digits := strings.TrimRight(s, "BGKMik ")
	unit, known := units[strings.TrimSpace(s[len(digits):])]
	digits = strings.ReplaceAll(digits, "_", "")
	n, err := strconv.Atoi(digits)
	if !known || err != nil || !digitsOnly(digits) || n > math.MaxInt/unit {
		return 0, false
	}
	return n * unit, true
}

func digitsOnly(s string) bool {
	return s != "" && strings.Trim(s, "0123456789") == ""
}

// bounded checks v against the key's bounds. It ignores errors in the bounds themselves, because a
// test parses all of them.
func bounded[T int | float64 | time.Duration](k *key, s scalar, v T, parse func(string) (T, error)) (any, error) {
	beyond := ""
	if k.beyond != "" {
		beyond = ": " + k.beyond
	}
	if k.lo == k.hi && k.lo != "" && k.lo != s.text {
		return nil, fmt.Errorf("%s is given, and only %s is possible%s", s.show(), k.lo, beyond)
	}
	if lo, err := parse(k.lo); err == nil && k.lo != "" && v < lo {
		return nil, fmt.Errorf("%s is too small: at least %s is needed%s", s.show(), k.lo, beyond)
	}
	if hi, err := parse(k.hi); err == nil && k.hi != "" && v > hi {
		return nil, fmt.Errorf("%s is too large: at most %s is possible%s", s.show(), k.hi, beyond)
	}
	return v, nil
}

// example returns a valid value for the key, for use in error messages.
func (k *key) example() string {
	sample := k.sample
	if strings.HasSuffix(k.path, ">") {
		sample = "" // this sample is a name, not a value
	}
	for _, s := range []string{sample, k.def, k.shown} {
		if s != "" && strings.Trim(s, "0s%") != "" {
			return s
		}
	}
	switch k.kind {
	case duration:
		return "30s"
	case size:
		return "64MiB"
	case percent:
		return "150%"
	case list:
		return "[a, b]"
	case boolean:
		return "true"
	default:
		return "1"
	}
}

func typeName(tag string) string {
	switch tag {
	case "!!int", "!!float":
		return "a number"
	case "!!bool":
		return "true or false"
	case "!!null":
		return "nothing"
	case "!!timestamp":
		return "a date"
	default:
		return "a value of type " + strings.TrimPrefix(tag, "!!")
	}
}
