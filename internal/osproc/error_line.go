package osproc

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

var (
	// afterError matches what runtimes print after the message of a fatal error: the lines of a stack
	// trace, and a closing line such as the version of Node.js.
	afterError = regexp.MustCompile(`^(\s|}$|Node\.js v\d|exit status \d+$|Extension modules: |#\d+ \{main\}$|Did you mean\?  )`)
	namesError = regexp.MustCompile(`^(Caused by: |Exception in thread |panic: |fatal error: |FATAL ERROR: |[\w.$\\]*(Error|Exception)\b)|Fatal Python error: |` +
		phpFatal.String() + "|" + phpChained + "|" + rubyError)
	// phpFatal allows for the time, which PHP adds if error_log names a file such as /dev/stderr.
	phpFatal = regexp.MustCompile(`^(\[[^]]+\] )?(PHP )?(Fatal|Parse) error: +(Uncaught |.* on line \d+\s*$)|^Could not open input file: `)
)

const (
	phpChained = `^Next [\w\\]+: `
	// pythonAbort begins a traceback of Python's faulthandler. The native code has printed its reason before.
	pythonAbort = "Fatal Python error: Aborted"
	rubyError   = `^\S.*:\d+:(in .+': | syntax error)`
)

// ErrorLine returns the line of a process's output that best explains its exit, or "" if all lines are
// blank. That is the last line, unless the output ends with a stack trace. Then it is the last line
// that names an error.
func ErrorLine(tail []Line) string {
	last := ""
	for i, l := range slices.Backward(tail) {
		text := strings.TrimRight(l.Text, " \t\r")
		text = text[strings.LastIndexByte(text, '\r')+1:] // as a terminal would show it
		switch before, isAbort := strings.CutSuffix(text, pythonAbort); {
		case text == "":
		case isAbort:
			return cmp.Or(before, ErrorLine(tail[:i]), text)
		case namesError.MatchString(text), last == "" && !afterError.MatchString(text):
			return text
		case last == "":
			last = text
		}
	}
	return last
}

// ErrorOutput returns the non-blank lines of the stream on which a failed process has reported its error. That
// is stderr, unless only stdout has a fatal error of PHP, which prints there by default. Other output may be data.
func ErrorOutput(tail []Line) []Line {
	lines := map[Stream][]Line{}
	fatal := map[Stream]bool{}
	for _, l := range tail {
		if strings.TrimSpace(l.Text) != "" {
			lines[l.Stream] = append(lines[l.Stream], l)
			fatal[l.Stream] = fatal[l.Stream] || phpFatal.MatchString(l.Text)
		}
	}
	if fatal[Stdout] && !fatal[Stderr] {
		return lines[Stdout]
	}
	return lines[Stderr]
}
