package main

import (
	"fmt"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/version"
)

// helpWidth is the default width of a terminal, in columns.
const helpWidth = 80

// group adds commands under a heading in the help.
func group(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, c := range commands {
		c.GroupID = title
	}
	root.AddCommand(commands...)
}

// narrow wraps the help of all commands to helpWidth.
func narrow(root *cobra.Command) {
	root.SetUsageTemplate(strings.NewReplacer(
		"Flags.FlagUsages ", fmt.Sprintf("Flags.FlagUsagesWrapped %d ", helpWidth),
		"Additional Commands", "More",
		`Use "{{.CommandPath}} [command] --help" for more information about a command.`, `"{{.CommandPath}} COMMAND --help" says more.`,
	).Replace(root.UsageTemplate()))
	each(root, func(c *cobra.Command) { c.Long = fill(c.Long, helpWidth) })
}

// each calls f for a command and all its subcommands.
func each(cmd *cobra.Command, f func(*cobra.Command)) {
	f(cmd)
	for _, c := range cmd.Commands() {
		each(c, f)
	}
}

// fill wraps the paragraphs of a text at spaces only; a library would also break --flags at their
// hyphens. Indented lines stay as they are.
func fill(text string, width int) string {
	var b strings.Builder
	used := 0 // the width of the paragraph's last line; 0 between paragraphs
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		if line == "" || line[0] == ' ' {
			if used > 0 {
				b.WriteByte('\n')
			}
			b.WriteString(line + "\n")
			used = 0
			continue
		}
		for word := range strings.FieldsSeq(line) {
			columns := utf8.RuneCountInString(word)
			switch {
			case used > 0 && used+1+columns > width:
				b.WriteByte('\n')
				used = 0
			case used > 0:
				b.WriteByte(' ')
				used++
			}
			b.WriteString(word)
			used += columns
		}
	}
	return strings.TrimSuffix(b.String(), "\n")
}

// newManCmd writes manual pages, mainly for packagers.
func newManCmd(e *term.Env) *cobra.Command {
	return &cobra.Command{
		Use:     "man DIR",
		Short:   "Write a manual page for each command",
		Long:    "man writes the help of all commands as manual pages into a directory, which is made if it is missing.",
		Example: "  magne-actors man ~/.local/share/man/man1\n  man magne-actors-publish",
		Args:    term.Exactly("a directory"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return fmt.Errorf("man: %w", err)
			}
			each(cmd.Root(), func(c *cobra.Command) { c.DisableAutoGenTag = true })
			if err := doc.GenManTree(cmd.Root(), &doc.GenManHeader{Source: "magne-actors " + version.Current()}, args[0]); err != nil {
				return fmt.Errorf("man: %w", err)
			}
			return e.Print(map[string]string{"dir": args[0]}, "wrote the manual pages into "+args[0]+"\n")
		},
	}
}
