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
	"github.com/magne-actors/magne-actors/internal/exit"
	"github.com/magne-actors/magne-actors/internal/fleet"
)

const allText = "\n\nWith --all it goes by the broker to all instances of the fleet, and names those that are silent for 2 s.\n" +
	"The exit status is at least 1 then."

// forAll is what a command does with --all.
type forAll func(ctx context.Context, l *looker, c *fleet.Client, args []string) error

// orAll gives the command the flag --all, without which the others that are named mean nothing.
func (l *looker) orAll(cmd *cobra.Command, do forAll, others ...string) *looker {
	all, flags, one := cmd.Flags().Bool("all", false, "all instances of the fleet, by way of the broker"), connect.AddFleetFlags(cmd), l.once
	term.Exclusive(cmd, "all", "address")
	cmd.Long += allText
	l.once = func(ctx context.Context, l *looker, args []string) error {
		if !*all {
			if err := needs(cmd, "all", append(others, "url")...); err != nil {
				return err
			}
			return one(ctx, l, args)
		}
		if err := fits(args...); err != nil {
			return err
		}
		return connect.WithFleet(ctx, l.Env, flags(), func(ctx context.Context, c *fleet.Client) error { return do(ctx, l, c, args) })
	}
	return l
}

// needs refuses flags that were given although the one that they belong to was not.
func needs(cmd *cobra.Command, missing string, flags ...string) error {
	for _, flag := range flags {
		if cmd.Flags().Changed(flag) {
			return exit.UsageError(fmt.Errorf("--%s is for --%s", flag, missing), "add --%s", missing)
		}
	}
	return nil
}

// fits refuses what a command to the fleet cannot carry.
func fits(texts ...string) error {
	for _, text := range texts {
		if text == "" || len(text) > fleet.MaxText {
			return exit.UsageError(fmt.Errorf("%.20q has %d bytes", text, len(text)), "a name, an id or a reason has 1 to %d", fleet.MaxText)
		}
	}
	return nil
}

// gathered is what a command with --all prints with -o json.
type gathered[T any] struct {
	Instances []reply[T]       `json:"instances"`
	Silent    []fleet.Identity `json:"silent"`
	Kept      *fleet.Pause     `json:"kept,omitempty"` // of pause and cancel: what the leader has noted
}

// reply is what one instance has said.
type reply[T any] struct {
	fleet.Identity
	Leads  bool   `json:"leads"`
	Result *T     `json:"result,omitempty"`
	Error  string `json:"error,omitempty"`
}

// gather gives all instances a command and makes a T of each result. Those that have no such
// pool, or of which shown makes nothing, are left out: they may belong to another service.
func gather[R, T any](ctx context.Context, c *fleet.Client, cmd fleet.Command, shown func(fleet.Identity, R) *T) (*gathered[T], error) {
	replies, err := c.All(ctx, cmd)
	if err != nil {
		return nil, err
	}
	g := &gathered[T]{Instances: []reply[T]{}, Silent: replies.Silent}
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

// done are those who have a result.
func (g *gathered[T]) done() []reply[T] {
	return slices.DeleteFunc(slices.Clone(g.Instances), func(r reply[T]) bool { return r.Result == nil })
}

// where ends a sentence with who they are.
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

// print adds to a text who has failed and who is silent, which makes the exit status 1.
func (g *gathered[T]) print(l *looker, text string) error {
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
		fmt.Fprintf(&rest, "%s: no answer within %v\n", who(silent), fleet.Patience)
	}
	return rest.String()
}

// who has the pid, since instances of one machine have the same name.
func who(i fleet.Identity) string { return fmt.Sprintf("%s[%d]", display.Printable(i.Name), i.PID) }

// decree has the leader carry out a command; hint is for a name that it does not know.
func decree[R any](ctx context.Context, c *fleet.Client, cmd fleet.Command, hint string) (result R, err error) {
	a, err := c.Leader(ctx, cmd)
	if err != nil {
		return result, err
	}
	if result, err = resultOf[R](a); a.NotFound {
		err = exit.UsageError(err, "%s", hint)
	}
	return result, err
}
