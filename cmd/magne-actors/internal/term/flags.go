package term

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/magne-actors/magne-actors/internal/exit"
)

// Choice is a flag that takes one of some words.
type Choice struct {
	Words []string
	Word  string
}

// String implements pflag.Value.
func (c *Choice) String() string { return c.Word }

// Type implements pflag.Value.
func (c *Choice) Type() string { return "word" }

// List is what a usage says of the words.
func (c *Choice) List() string { return strings.Join(c.Words, "|") }

// Set implements pflag.Value.
func (c *Choice) Set(word string) error {
	if !slices.Contains(c.Words, word) {
		return errors.New("want one of " + c.List())
	}
	c.Word = word
	return nil
}

// Exclusive refuses more than one of some flags. The Args of the command are set before.
func Exclusive(cmd *cobra.Command, flags ...string) {
	cmd.MarkFlagsMutuallyExclusive(flags...) // for the completion; its own words come too late
	args := cmd.Args
	cmd.Args = func(cmd *cobra.Command, given []string) error {
		var set []string
		for _, name := range slices.Sorted(slices.Values(flags)) {
			if cmd.Flags().Changed(name) {
				set = append(set, name)
			}
		}
		if len(set) > 1 {
			return fmt.Errorf("--%s cannot be combined", strings.Join(set, " and --"))
		}
		if args == nil {
			return nil
		}
		return args(cmd, given)
	}
}

// mayBeEmpty marks a flag for which an empty text is a value.
const mayBeEmpty = "magne_may_be_empty"

// MayBeEmpty has Filled accept a flag that is empty.
func MayBeEmpty(cmd *cobra.Command, flag string) {
	if err := cmd.Flags().SetAnnotation(flag, mayBeEmpty, nil); err != nil {
		panic("magne-actors: " + err.Error()) // a flag that was never added
	}
}

// Filled refuses flags that were given and are empty, as by a variable of a script that is
// not set. The commands take an empty text for a flag that was not given: a filter would let
// everything through.
func Filled(cmd *cobra.Command) (err error) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		texts := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			texts = list.GetSlice()
		}
		_, fine := f.Annotations[mayBeEmpty]
		if err == nil && !fine && (len(texts) == 0 || slices.Contains(texts, "")) {
			err = exit.UsageError(fmt.Errorf("--%s is empty", f.Name), "leave it out for its default, or give it a value: is a variable not set?")
		}
	})
	return err
}

// Older keeps a flag working by the name that it had before, or by the letter: scripts may
// have them. The help shows neither.
func Older(cmd *cobra.Command, flag, name, letter string) {
	f := *cmd.Flags().Lookup(flag)
	f.Name, f.Shorthand, f.Hidden = name, letter, true
	cmd.Flags().AddFlag(&f)
}

// Complete lets the shell complete the flag with words.
func Complete(cmd *cobra.Command, flag string, words []string) {
	err := cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp))
	if err != nil {
		panic("magne-actors: " + err.Error()) // a flag that was never added
	}
}

// Exactly takes so many arguments, and names the first that is missing.
func Exactly(names ...string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) < len(names) {
			return errors.New(names[len(args)] + " is missing")
		}
		if len(args) > len(names) {
			return fmt.Errorf("unexpected argument %q", args[len(names)])
		}
		return nil
	}
}

// NoSuchCommand is called with what stands in the place of a command.
func NoSuchCommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	hint := ""
	if near := cmd.SuggestionsFor(args[0]); len(near) > 0 {
		hint = fmt.Sprintf(", did you mean %q?", near[0])
	}
	return fmt.Errorf("unknown command %q%s", args[0], hint)
}

// NoArgs refuses arguments.
func NoArgs(_ *cobra.Command, args []string) error {
	if len(args) > 0 {
		return fmt.Errorf("unexpected argument %q", args[0])
	}
	return nil
}
