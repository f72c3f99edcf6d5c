package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/runcmd"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
)

var (
	fencedBlock = regexp.MustCompile("(?ms)^```(\\w*)[^\n]*\n(.*?)^```")
	inlineCode  = regexp.MustCompile("`[^`\n]+`")
	// commandLine matches the arguments of the program, up to the end of the shell command. The program's name
	// must be where a command can be, because it is also the name of packages, folders and services.
	commandLine = regexp.MustCompile(`(?m)(?:^|[` + "`" + `(|;&]|\s--|npx|exec|sudo|[A-Z_]+=\S+)\s*(?:go run )?(?:\S*/)?magne-actors((?: +(?:'[^']*'|"[^"]*"|[^\s'"` + "`" + `|;&<>#)])+)+)`)
	shellWord   = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|\S)+`)
)

// Many commands in the documents cannot run in a test, because they need a deployment. This test checks
// that their commands and flags exist.
func TestCommandLinesInDocumentsAreValid(t *testing.T) {
	checked := 0
	for _, pattern := range []string{"README.md", "docs/*.md", "docs/*/*.md", "examples/*/*.md", "sdk/*/*.md", "supervisor/*.md", "broker/*/*.md"} {
		files, err := filepath.Glob(filepath.Join("..", "..", pattern))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, line := range commandLines(string(text)) {
				checked++
				if err := checkCommandLine(line); err != nil {
					t.Errorf("%s: magne-actors%s: %v", file, line, err)
				}
			}
		}
	}
	if checked < 200 {
		t.Errorf("got %d command lines, want at least 200", checked)
	}
}

func TestWrongCommandLinesAreFound(t *testing.T) {
	for _, markdown := range []string{
		"Run `magne-actors stats`.",
		"Run `npx magne-actors dlq retry work`.",
		"```sh not-run\nmagne-actors dlq replay work --task 'a b' \\\n  --every # all\n```",
		"```sh\nkubectl exec pod -- magne-actors tree -Z | less\n```",
		"```sh\nID=$(magne-actors publish --delay=5s hello)\n```",
	} {
		if lines := commandLines(markdown); len(lines) != 1 || checkCommandLine(lines[0]) == nil {
			t.Errorf("%q: got the command lines %q, want one that is refused", markdown, lines)
		}
	}
}

// commandLines returns the arguments of each call of the program in the sh blocks and the inline code.
func commandLines(markdown string) (lines []string) {
	code := inlineCode.FindAllString(fencedBlock.ReplaceAllString(markdown, ""), -1)
	for _, block := range fencedBlock.FindAllStringSubmatch(markdown, -1) {
		if block[1] == "sh" {
			code = append(code, strings.ReplaceAll(block[2], "\\\n", " "))
		}
	}
	for _, text := range code {
		for _, m := range commandLine.FindAllStringSubmatch(text, -1) {
			lines = append(lines, m[1])
		}
	}
	return lines
}

// checkCommandLine does not check values and arguments, because many of them are placeholders.
func checkCommandLine(line string) error {
	root := newRoot(&term.Env{})
	root.InitDefaultHelpCmd()
	cmd, words, err := root.Find(runcmd.SeparateAppFlags(root, shellWord.FindAllString(line, -1)))
	if err != nil {
		return err
	}
	cmd.InitDefaultHelpFlag()
	cmd.InitDefaultVersionFlag()
	if end := slices.Index(words, "--"); end >= 0 {
		words = words[:end]
	}
	for i := 0; i < len(words); i++ {
		name, _, hasValue := strings.Cut(words[i], "=")
		switch flag := flagOf(cmd, name); {
		case flag != nil && flag.NoOptDefVal == "" && !hasValue:
			i++ // its value
		case flag != nil:
		case len(name) > 1 && name[0] == '-':
			return fmt.Errorf("%s has no flag %s", cmd.CommandPath(), name)
		case cmd.HasSubCommands() && name != "COMMAND" && name != "...":
			return fmt.Errorf("%s has no command %s", cmd.CommandPath(), name)
		}
	}
	return nil
}

// flagOf returns the flag with a name such as --config or -c, or nil.
func flagOf(cmd *cobra.Command, name string) *pflag.Flag {
	if len(name) == 2 && name[0] == '-' {
		return cmd.Flags().ShorthandLookup(name[1:])
	}
	if long, ok := strings.CutPrefix(name, "--"); ok {
		return cmd.Flags().Lookup(long)
	}
	return nil
}
