package main

import (
	"regexp"
	"strings"
)

var (
	// A flag in the help of a command: `  -c, --config file   what it is`.
	flagLine = regexp.MustCompile(`^ {2,6}(?:(-\w), )?(--[\w-]+)(?: (\S+))?`)
	// What a flag is without being given, where pflag knows it.
	flagDefault = regexp.MustCompile(`\(default ([^:)][^)]*)\)$`)
)

// flagFacts are the commands and their flags with short forms, types and defaults.
func flagFacts(text string) (facts []fact) {
	command, said := "", "" // the flag's text so far: it may go on in the next lines
	for i, line := range strings.Split(text, "\n") {
		if name, ok := strings.CutPrefix(line, "## "); ok {
			command, said = name, ""
			facts = append(facts, fact{name: command, line: i + 1})
			continue
		}
		m := flagLine.FindStringSubmatch(line)
		switch {
		case m != nil:
			said = line
			if m[1] != "" {
				facts = append(facts, fact{name: command + " " + m[1], typ: m[2], line: i + 1})
			}
			facts = append(facts, fact{name: command + " " + m[2], typ: m[3], line: i + 1})
		case line == "":
			said = ""
		case said != "":
			said += " " + strings.TrimSpace(line)
		}
		if m := flagDefault.FindStringSubmatch(said); m != nil {
			facts[len(facts)-1].typ += ", default " + m[1]
			said = ""
		}
	}
	return facts
}
