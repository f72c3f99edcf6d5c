package instancecmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

const allText = "\n\nWith --all the command is sent through the broker to every instance of the fleet. Instances that do not\n" +
	"reply within 10 s are listed, and the exit status is then at least 1. It is 75 if no instance confirms a change that\n" +
	"may still take effect."

// forAll is the implementation of a command when it is run with --all.
type forAll func(ctx context.Context, l *runner, c *fleet.Client, args []string) error

// orAll adds the flag --all, which runs do instead of the normal implementation. others names the
// flags that are valid only with --all.
func (l *runner) orAll(cmd *cobra.Command, do forAll, others ...string) *runner {
	all := cmd.Flags().Bool("all", false, "send the command to every instance of the fleet, through the broker")
	flags := connect.AddFleetFlags(cmd)
	one := l.once
	term.Exclusive(cmd, "all", "address")
	cmd.Long += allText
	l.once = func(ctx context.Context, l *runner, args []string) error {
		if !*all {
			if err := needs(cmd, "all", append(others, "url")...); err != nil {
				return err
			}
			return one(ctx, l, args)
		}
		if err := checkLengths(args...); err != nil {
			return err
		}
		return connect.WithFleet(ctx, l.Env, flags(), func(ctx context.Context, c *fleet.Client) error { return do(ctx, l, c, args) })
	}
	return l
}

// needs returns a usage error if one of flags was given. The caller has found that the flag which
// they require, missing, was not.
func needs(cmd *cobra.Command, missing string, flags ...string) error {
	for _, flag := range flags {
		if cmd.Flags().Changed(flag) {
			return exit.UsageError(fmt.Errorf("--%s requires --%s", flag, missing), "add --%s", missing)
		}
	}
	return nil
}

// checkLengths rejects texts that are empty or too long for a fleet command.
func checkLengths(texts ...string) error {
	for _, text := range texts {
		if text == "" || len(text) > fleet.MaxText {
			return exit.UsageError(fmt.Errorf("%.20q has %d bytes", text, len(text)), "a name, an id or a reason must have 1 to %d bytes", fleet.MaxText)
		}
	}
	return nil
}

// gathered is what a command with --all prints with -o json.
type gathered[T any] struct {
	Instances []reply[T]       `json:"instances"`
	Silent    []fleet.Identity `json:"silent"`
	Kept      *fleet.Pause     `json:"kept,omitempty"` // for pause and cancel: the record that the leader has stored

	changes bool // the command is not read-only
}

// reply is the result or error from one instance.
type reply[T any] struct {
	fleet.Identity
	Leads  bool   `json:"leads"`
	Result *T     `json:"result,omitempty"`
	Error  string `json:"error,omitempty"`
}

// gather sends a command to all instances and converts each result with shown. It omits instances
// that have no such pool, or for which shown returns nil, because they may belong to another service.
func gather[R, T any](ctx context.Context, c *fleet.Client, cmd fleet.Command, shown func(fleet.Identity, R) *T) (*gathered[T], error) {
	replies, err := c.All(ctx, cmd)
	if err != nil {
		return nil, err
	}
	g := &gathered[T]{Instances: []reply[T]{}, Silent: replies.Silent, changes: cmd.On != ""}
	for _, a := range replies.Answers {
		r := reply[T]{Identity: a.Identity, Leads: a.Leads}
		if result, err := resultOf[R](a); err != nil {
			r.Error = err.Error()
		} else {
			r.Result = shown(a.Identity, result)
		}
		if !a.NotFound && (r.Result != nil || r.Error != "") {
			g.Instances = append(g.Instances, r)
		}
	}
	return g, nil
}

func resultOf[R any](a fleet.Answer) (result R, err error) {
	switch {
	case a.Error != "":
		return result, errors.New(display.Harmless(a.Error))
	case a.Result != nil:
		err = json.Unmarshal(a.Result, &result)
	}
	return result, err
}

// done returns the replies that have a result.
func (g *gathered[T]) done() []reply[T] {
	return slices.DeleteFunc(slices.Clone(g.Instances), func(r reply[T]) bool { return r.Result == nil })
}

// where returns the suffix " on A, B", which names the instances that returned a result.
func (g *gathered[T]) where() string {
	var names []string
	for _, r := range g.done() {
		names = append(names, who(r.Identity))
	}
	if names == nil {
		return " on no instance"
	}
	return " on " + strings.Join(names, ", ")
}

// print prints text, followed by the instances that failed or did not reply. If there are any, the
// exit status is 1.
func (g *gathered[T]) print(l *runner, text string) error {
	failures := g.failures()
	if err := l.Print(g, text+failures); err != nil || failures == "" {
		return err
	}
	return exit.Silent(exit.CodeError)
}

// failures returns a line for each instance that has failed or is silent.
func (g *gathered[T]) failures() string {
	var rest strings.Builder
	for _, r := range g.Instances {
		if r.Error != "" {
			fmt.Fprintf(&rest, "%s: %s\n", who(r.Identity), r.Error)
		}
	}
	for _, silent := range g.Silent {
		fmt.Fprintf(&rest, "%s: no answer\n", who(silent))
	}
	if rest.Len() > 0 && g.changes {
		rest.WriteString("After a timeout or a missing answer, the command may still take effect. It is safe to run it again.\n")
	}
	return rest.String()
}

// who formats an instance as name[pid]. The pid is needed because instances on one machine have the
// same name.
func who(i fleet.Identity) string { return fmt.Sprintf("%s[%d]", display.Printable(i.Name), i.PID) }

// askLeader sends a command to the fleet's leader and decodes the result. hint is shown if the leader
// does not know the command's target.
func askLeader[R any](ctx context.Context, c *fleet.Client, cmd fleet.Command, hint string) (result R, err error) {
	a, err := c.Leader(ctx, cmd)
	if err != nil {
		return result, err
	}
	result, err = resultOf[R](a)
	if a.NotFound {
		err = exit.UsageError(err, "%s", hint)
	}
	return result, err
}
