package runcmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// TestDramatiqLists: -Q and -P take several words, as they do in Dramatiq's command.
func TestDramatiqLists(t *testing.T) {
	for line, want := range map[string]string{
		"app more":                  "[app more] [] []",
		"app -Q mail video":         "[app] [mail video] []",
		"app -Q mail,video -P a b":  "[app] [mail video] [a b]",
		"-Q mail video -p 2 app m":  "[app m] [mail video] []",
		"-Q mail video -v app":      "[app] [mail video] []",
		"-P a b -- app more":        "[app more] [] [a b]",
		"-Q mail app":               "[app] [mail] []",
		"app -P a -P b --embedded ": "[app] [] [a b]",
	} {
		f, cmd := new(dramatiqFlags), new(cobra.Command)
		f.add(cmd)
		if err := cmd.ParseFlags(strings.Fields(line)); err != nil {
			t.Fatal(err)
		}
		modules := f.modules(cmd.Flags().Args(), cmd.ArgsLenAtDash())
		if got := fmt.Sprint(modules, f.wishes.Queues, f.paths); got != want {
			t.Errorf("%s: got modules, queues and paths %s, want %s", line, got, want)
		}
	}
}
