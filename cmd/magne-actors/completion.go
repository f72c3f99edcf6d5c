package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/config"
)

func newCompletionCmd(e *term.Env) *cobra.Command {
	shells := []string{"bash", "zsh", "fish", "powershell"}
	return &cobra.Command{
		Use:   "completion " + strings.Join(shells, "|"),
		Short: "Print a script that lets a shell complete commands and flags",
		Long: "completion prints a script for the named shell. Where it goes:\n" +
			"  bash        ~/.local/share/bash-completion/completions/magne-actors\n" +
			"  zsh         _magne-actors in a directory of $fpath\n" +
			"  fish        ~/.config/fish/completions/magne-actors.fish\n" +
			"  powershell  into the file that $PROFILE names",
		Example:               "  source <(magne-actors completion bash)",
		ValidArgs:             shells,
		Args:                  cobra.MatchAll(term.Exactly("the name of a shell"), cobra.OnlyValidArgs),
		DisableFlagsInUseLine: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			var script strings.Builder
			if err := writeCompletion(cmd.Root(), args[0], &script); err != nil {
				return fmt.Errorf("completion: %w", err)
			}
			return e.Print(map[string]string{"shell": args[0], "script": script.String()}, script.String())
		},
	}
}

func writeCompletion(root *cobra.Command, shell string, w io.Writer) error {
	switch shell {
	case "bash":
		return root.GenBashCompletionV2(w, true)
	case "zsh":
		return root.GenZshCompletion(w)
	case "fish":
		return root.GenFishCompletion(w, true)
	default:
		return root.GenPowerShellCompletionWithDesc(w)
	}
}

// completeNames completes POOL, QUEUE and TASK arguments with the names in magne.yaml. Commands that
// work on a running instance get their completions from that instance instead.
func completeNames(cmd *cobra.Command) {
	words := strings.Fields(cmd.Use)
	if len(words) < 2 || cmd.ValidArgsFunction != nil || cmd.Flags().Lookup("config") == nil {
		return
	}
	wanted := strings.Trim(words[1], "[].")
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, _ string) (names []cobra.Completion, files cobra.ShellCompDirective) {
		f, _ := config.Load(cmd.Flag("config").Value.String()) // `check` reports its errors
		if f == nil || len(args) > 0 {
			return nil, cobra.ShellCompDirectiveDefault
		}
		for i := range f.Pools {
			p := &f.Pools[i]
			switch wanted {
			case "POOL":
				names = append(names, p.Name)
			case "QUEUE":
				names = append(names, p.Queue)
			case "TASK":
				names = append(names, p.TaskNames()...)
			}
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}
