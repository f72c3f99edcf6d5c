package jobstore

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// displayedError is the column error with its kind and message as lists show them: "Kind: message", on one line.
const displayedError = `replace(replace(error, '","message":"', ': '), '\n', ' ')`

// addGrep adds the condition for a text search. The text may be a part of a value, or of what a list shows.
func (c *conditions) addGrep(text string) {
	text = cmp.Or(strings.TrimSuffix(text, "…"), text) // a list ends a shortened text like this
	var alternatives []string
	search := func(spelling string, columns ...string) {
		c.args = append(c.args, "%"+strings.NewReplacer("!", "!!", "%", "!%", "_", "!_").Replace(spelling)+"%")
		for _, column := range columns {
			alternatives = append(alternatives, fmt.Sprintf("lower(%s) LIKE lower($%d) ESCAPE '!'", column, len(c.args)))
		}
	}
	quoted := encode(text)
	plain := withEscapes(text, quoted[1:len(quoted)-1])
	for _, spelling := range plain {
		search(spelling, "args", "result", "error", displayedError)
	}
	for _, spelling := range withEscapes(jobrecord.StoredArguments(text)...) {
		if !slices.Contains(plain, spelling) {
			search(spelling, "args")
		}
	}
	c.where += " AND (" + strings.Join(alternatives, " OR ") + ")"
}

// withEscapes returns the ways to write parts of a JSON text.
//
// Records hold JSON as its sender wrote it. Go escapes <, > and &, and Python escapes all characters
// outside ASCII. Plain ASCII has only one spelling.
func withEscapes(texts ...string) (spellings []string) {
	for _, text := range texts {
		var html bytes.Buffer
		json.HTMLEscape(&html, []byte(text))
		spellings = append(spellings, text, escapeNonASCII(text), html.String(), escapeNonASCII(html.String()))
	}
	slices.Sort(spellings)
	return slices.Compact(spellings)
}

func escapeNonASCII(text string) string {
	var b strings.Builder
	for _, unit := range utf16.Encode([]rune(text)) {
		if unit < utf8.RuneSelf {
			b.WriteRune(rune(unit))
		} else {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}
