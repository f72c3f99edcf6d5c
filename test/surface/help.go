package main

import (
	"context"
	"maps"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

const helpFile = "commands.txt"

var listed = regexp.MustCompile(`(?m)^  (\S+) `)

// commands adds the help of every command to the snapshot, each under a heading with its name.
func commands(ctx context.Context, t *tree, s snapshot) error {
	helps := map[string]string{}
	for level := []string{"magne-actors"}; len(level) > 0; {
		cmds := make([]*exec.Cmd, len(level))
		for i, name := range level {
			cmds[i] = t.command(ctx, append(strings.Fields(name)[1:], "--help")...)
		}
		texts, err := outputs(cmds...)
		if err != nil {
			return err
		}
		var next []string
		for i, name := range level {
			helps[name] = texts[i]
			next = append(next, subcommands(name, texts[i])...)
		}
		level = next
	}
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(helps)) {
		b.WriteString("## " + name + "\n" + helps[name] + "\n")
	}
	s[helpFile] = b.String()
	return nil
}

// subcommands returns the subcommands that a command's help lists between its examples and its flags.
func subcommands(name, help string) (names []string) {
	_, list, _ := strings.Cut(help, "\nExamples:\n")
	_, list, _ = strings.Cut(list, "\n\n")
	list, _, _ = strings.Cut(list, "Flags:\n")
	for _, m := range listed.FindAllStringSubmatch(list, -1) {
		if m[1] != "help" { // cobra's built-in command, which only repeats --help
			names = append(names, name+" "+m[1])
		}
	}
	return names
}
