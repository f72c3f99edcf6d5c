package calendar

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Normalize rewrites common spellings that the parser rejects: */60, 45/15, monday and 5L.
// An expression that the parser accepts is returned unchanged, which keeps the digest of its definition.
func Normalize(expression string) string {
	fields := strings.Fields(expression)
	if len(fields) != 5 {
		return expression
	}
	changed := false
	for i, field := range fields {
		if validField(i, field) {
			continue
		}
		items := strings.Split(field, ",")
		for j, item := range items {
			items[j] = normalizeItem(i, item)
		}
		if usual := strings.Join(items, ","); validField(i, usual) {
			fields[i] = usual
			changed = true
		}
	}
	if !changed {
		return expression
	}
	return strings.Join(fields, " ")
}

var (
	longName    = regexp.MustCompile(`[A-Za-z]{4,}`)
	lastWeekday = regexp.MustCompile(`^(?i)(?:([0-7]|[a-z]{3,})L|L([0-7]))$`)
)

// normalizeItem rewrites one element of the list in field i.
func normalizeItem(i int, item string) string {
	if i == dayOfWeek {
		item = lastWeekday.ReplaceAllString(item, "$1$2#L")
	}
	item = longName.ReplaceAllStringFunc(item, shortName)
	span, step := cutStep(item)
	rule := fieldRules()[i]
	// A step beyond the field, as in */90, is meant as an interval that cron cannot express.
	if step < 2 || step > rule.last-rule.first+1 || validField(i, item) || !validField(i, span) {
		return item
	}
	// The step leaves the range at once, so only the start of the range matches.
	start, _, _ := strings.Cut(span, "-")
	switch {
	case start != "*":
		return start
	case i == dayOfMonth || i == dayOfWeek: // the * decides how these two fields combine
		return item
	}
	return strconv.Itoa(rule.first)
}

// cutStep splits "1-5/2" into "1-5" and 2. The step is 0 if there is none.
func cutStep(item string) (span string, step int) {
	span, text, _ := strings.Cut(item, "/")
	step, err := strconv.Atoi(text)
	if err != nil {
		return item, 0
	}
	return span, step
}

// shortName abbreviates "Monday", "tues" or "September" to three letters.
func shortName(word string) string {
	var names []string
	for i := range 12 {
		names = append(names, time.Weekday(i%7).String(), time.Month(i+1).String())
	}
	lower := strings.ToLower(word)
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(strings.ToLower(name), lower) }) {
		return lower[:3]
	}
	return word
}
