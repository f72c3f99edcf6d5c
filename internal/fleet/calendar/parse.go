package calendar

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	cron "github.com/netresearch/go-cron"

	"github.com/magne-actors/magne-actors/task"
)

// NamePattern matches a valid schedule name, and NameRule describes it in words. The length is
// limited because the name is part of task ids, which have at most 255 bytes.
const (
	NamePattern = `^[A-Za-z0-9_][A-Za-z0-9_.:/-]{0,199}$`
	NameRule    = "letters, digits and _.:/-, at most 200"
)

var possibleName = regexp.MustCompile(NamePattern)

// IsName reports whether a schedule can have this name.
func IsName(name string) bool { return possibleName.MatchString(name) }

// KeyError is what is wrong with one key of a schedule.
type KeyError struct {
	Key string // the key's name in magne.yaml
	Err error
}

func (e *KeyError) Error() string { return e.Key + ": " + e.Err.Error() }

// Parse reads the times of a schedule. If there are mistakes, it returns all of them and no
// Calendar.
func Parse(s task.Schedule) (*Calendar, []*KeyError) {
	var mistakes []*KeyError
	check := func(ok bool, key, format string, args ...any) {
		if !ok {
			mistakes = append(mistakes, &KeyError{key, fmt.Errorf(format, args...)})
		}
	}
	c := &Calendar{name: s.Name, every: s.Every, jitter: s.Jitter, expires: s.Expires, skipMissed: s.SkipMissed}
	check(IsName(s.Name), "name", "%.60q is not possible: use %s", s.Name, NameRule)
	check(s.Cron != "" || s.Every != 0, "cron", `missing: say when, with cron ("30 2 * * *") or with every`)
	check(s.Cron == "" || s.Every == 0, "every", "cron is set too: remove one of them")
	check(s.Every >= 0 && s.Every%time.Second == 0, "every", "%v is not a number of whole seconds from 1", s.Every)
	check(s.Every == 0 || s.Timezone == "", "timezone", "every does not use a time zone: for a time of day use cron")
	check(s.Jitter >= 0 && s.Jitter%time.Second == 0, "jitter", "%v is not a number of whole seconds from 0", s.Jitter)
	check(s.Every <= 0 || s.Jitter <= s.Every, "jitter", "%v is more than the %v between two times", s.Jitter, s.Every)
	check(max(s.Every, s.Jitter) <= 366*24*time.Hour, "every", "neither it nor jitter can be more than a year")
	check(s.Expires >= 0 && s.Expires%time.Second == 0 && s.Expires <= 366*24*time.Hour, "expires", "%v is not possible: write whole seconds, from 1s to a year", s.Expires)
	var err error
	c.zone, err = loadZone(cmp.Or(s.Timezone, "UTC"))
	check(err == nil, "timezone", "%w", err)
	if s.Cron != "" {
		if err = c.parseCron(s.Cron); err != nil {
			err = c.parseCron(Normalize(s.Cron))
		}
		check(err == nil, "cron", "%w", err)
	}
	if mistakes != nil {
		return nil, mistakes
	}
	return c, nil
}

// parser returns a parser for Vixie cron syntax plus L, W and #. It searches 41 years ahead, because
// the next February 29 can be 8 years away and the next fifth Monday of February 40.
func parser() cron.Parser {
	const fields = cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow
	return cron.MustNewParser(fields | cron.Descriptor | cron.Extended | cron.DowOrDom | cron.StepWildcard).WithMaxSearchYears(41)
}

func (c *Calendar) parseCron(text string) (err error) {
	fields := strings.Fields(text)
	words := []string{"@hourly", "@daily", "@midnight", "@weekly", "@monthly", "@yearly", "@annually"}
	switch {
	case slices.Contains(words, text):
		c.hourly = text == "@hourly"
	case strings.HasPrefix(text, "@"):
		return fmt.Errorf("%.60q is none of %s: for an interval use every", text, strings.Join(words, ", "))
	case strings.Contains(text, "TZ="):
		return errors.New("the zone has a key of its own: timezone")
	case slices.Contains(words, "@"+strings.ToLower(text)):
		return fmt.Errorf(`%q is not five fields: write "@%s"`, text, strings.ToLower(text))
	case len(fields) != 5:
		return fmt.Errorf(`%.60q is not five fields: write minute, hour, day of the month, month and day of the week, as in "30 2 * * mon"; for seconds use every`, text)
	default:
		c.hourly = strings.HasPrefix(fields[1], "*") || fields[1] == "0-23"
	}
	if c.cron, err = parser().Parse(text); err != nil {
		return cmp.Or(wrongField(fields), err)
	}
	if c.cron.Next(time.Unix(0, 0).UTC()).IsZero() {
		return fmt.Errorf("%q never comes: no such month has such a day; L is the last day of a month", text)
	}
	return nil
}

// fieldRule describes one field of a cron expression.
type fieldRule struct {
	name, values string
	unit         string // of `every`, if a step of this field can be written that way
	first, last  int
}

const (
	dayOfMonth = 2
	month      = 3
	dayOfWeek  = 4
)

func fieldRules() []fieldRule {
	return []fieldRule{
		{"minute", "0 to 59", "m", 0, 59},
		{"hour", "0 to 23", "h", 0, 23},
		{"day of the month", "1 to 31, L (the last day), 15W (the weekday nearest the 15th)", "d", 1, 31},
		{"month", "1 to 12 or jan to dec", "", 1, 12},
		{"day of the week", "0 to 7 or sun to sat, mon#1 (the first Monday), fri#L (the last Friday)", "", 0, 7},
	}
}

// validField reports whether the parser accepts the text as field i.
func validField(i int, text string) bool {
	alone := []string{"*", "*", "*", "*", "*"}
	alone[i] = text
	_, err := parser().Parse(strings.Join(alone, " "))
	return err == nil
}

// wrongField tries each field alone, because the parser does not say which one it refuses.
func wrongField(fields []string) error {
	for i, field := range fields {
		if validField(i, field) {
			continue
		}
		rule := fieldRules()[i]
		hint := fmt.Sprintf("use %s, or *; lists (1,3), ranges (1-3) and steps (*/2) stay within that", rule.values)
		if _, step := cutStep(field); step > rule.last && rule.unit != "" {
			hint = fmt.Sprintf("a step cannot go beyond its field: replace cron with `every: %d%s`", step, rule.unit)
		}
		return fmt.Errorf("the %s (field %d) is %.60q: %s", rule.name, i+1, field, hint)
	}
	return nil
}
