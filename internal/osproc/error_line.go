package osproc

import (
	"regexp"
	"slices"
	"strings"
)

var (
	// afterError matches what runtimes print after the message of a fatal error: the lines of a stack
	// trace, and a closing line such as the version of Node.js.
	afterError = regexp.MustCompile(`^(\s|}$|Node\.js v\d|exit status \d+$|Extension modules: )`)
	namesError = regexp.MustCompile(`^(Caused by: |Exception in thread |panic: |fatal error: |FATAL ERROR: |Fatal Python error: |[\w.$]*(Error|Exception)\b)`)
)

// ErrorLine returns the line of a process's output that best explains its exit, or "" if all lines are
// blank. That is the last line, unless the output ends with a stack trace. Then it is the last line
// that names an error.
func ErrorLine(tail []Line) string {
	last := ""
	for _, l := range slices.Backward(tail) {
		text := strings.TrimRight(l.Text, " \t\r")
		switch {
		case text == "":
		case namesError.MatchString(text), last == "" && !afterError.MatchString(text):
			return text
		case last == "":
			last = text
		}
	}
	return last
}
