package jobrecord

import (
	"regexp"
	"strings"
)

// argumentSyntax matches a JSON string, the name of an argument, or the comma between two values.
var argumentSyntax = regexp.MustCompile(`"(?:\\.|[^"\\])*"?|(?:^|, )[\pL\pN_.-]+=|, `)

// StoredArguments takes a part of a job's arguments as the web UI shows them, such as `"tea", count=2`. It returns
// the corresponding part of the record's JSON, once without and once with spaces after commas and colons.
func StoredArguments(displayed string) []string {
	return []string{storedArguments(displayed, ""), storedArguments(displayed, " ")}
}

func storedArguments(displayed, space string) string {
	beforeName := `],"kwargs":{"`
	return argumentSyntax.ReplaceAllStringFunc(displayed, func(part string) string {
		if part[0] == '"' {
			return part
		}
		if part == ", " {
			return "," + space
		}
		name := strings.Replace(strings.TrimSuffix(part, "="), ", ", beforeName, 1)
		beforeName = "," + space + `"`
		return name + `":` + space
	})
}
