package setupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/program/admin/management"
	"github.com/magne-actors/magne-actors/internal/program/admin/topology"
)

func newTopologyPolicyCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "policy",
		Short: "Print the RabbitMQ policy that protects the queues magne.v1.*",
		Long: "policy prints the command that sets one policy for the dead-letter queues, the delay queues and the other\n" +
			"objects named magne.v1.*. It has a high priority, so a policy for all queues no longer applies to them.\n" +
			"policy changes nothing. `topology apply` sets the policy if it has the management API.\n\n" +
			"Exit status: 0 ok, 2 usage or configuration.",
		Example: "  magne-actors topology policy\n  magne-actors topology policy -o json",
		Args:    connect.NoFile,
	}
	f := addTopologyFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		q, _, err := wanted(e, f, nil, false)
		url := cmp.Or(f.URL, os.Getenv("MAGNE_BROKER_URL"))
		if errors.Is(err, fs.ErrNotExist) && !f.given("config") && url != "" { // a Go program has no file
			f.URL = url
			q, err = connect.BrokerOf(cmd.Context(), e, &f.BrokerFlags)
		}
		if err != nil {
			return err
		}
		p := planPolicies(cmd.Context(), q, false)
		return e.Print(p, p.Command+"\n")
	}
	return cmd
}

// plannedPolicies is the output of `topology policy -o json`, and a part of that of plan and apply.
type plannedPolicies struct {
	plannedPolicy
	DeadLetters *plannedPolicy `json:"dead_letters,omitempty"` // only if a dead-letter queue needs it
}

// plannedPolicy is a policy with its state on the broker.
type plannedPolicy struct {
	management.Policy
	VHost   string         `json:"vhost"`
	Command string         `json:"command"`
	State   topology.State `json:"state"`           // create, same or unknown
	Set     bool           `json:"set,omitempty"`   // apply has set it
	Error   string         `json:"error,omitempty"` // why the management API could not check or set it
}

// planPolicies compares the policies with those of the broker, if there is a management API.
func planPolicies(ctx context.Context, q *connect.Broker, forDeadLetters bool) *plannedPolicies {
	missing := plannedPolicy{VHost: q.Vhost(), State: topology.Unknown}
	var existing []management.Policy
	if q.ManagementURL() != "" {
		api, vhost, err := q.API(ctx)
		if err == nil {
			existing, err = api.Policies(ctx, vhost)
		}
		missing.State = topology.Create
		if err != nil {
			missing.State = topology.Unknown
			missing.Error = err.Error()
		}
	}
	plan := func(want management.Policy) plannedPolicy {
		p := missing
		p.Policy = want
		p.Command = topology.PolicyCommand(p.VHost, want)
		if slices.ContainsFunc(existing, func(e management.Policy) bool { return e.Name == p.Name && e.Priority >= p.Priority }) {
			p.State = topology.Same
		}
		return p
	}
	all := &plannedPolicies{plannedPolicy: plan(topology.Policy(existing))}
	if forDeadLetters {
		all.DeadLetters = new(plan(topology.DeadLetterPolicy(existing)))
	}
	return all
}

// apply sets the policies that are missing. p may be nil.
func (p *plannedPolicies) apply(ctx context.Context, q *connect.Broker) {
	if p != nil {
		p.plannedPolicy.apply(ctx, q)
		p.DeadLetters.apply(ctx, q)
	}
}

// text returns the lines about the policies for plan and apply. p may be nil.
func (p *plannedPolicies) text() string {
	if p == nil {
		return ""
	}
	const (
		general     = "keeps other policies from dropping dead letters and delayed jobs"
		deadLetters = "keeps RabbitMQ from deleting a dead letter that has been read 21 times"
	)
	return p.plannedPolicy.text(general, "magne.v1.*", "If the virtual host has policies, also set this one") +
		p.DeadLetters.text(deadLetters, "the dead-letter queues", "Set this policy unless it exists")
}

// apply sets the policy if it is missing. A failure is not an error of the command, because a user with
// the tag monitoring may use the management API only for reading.
func (p *plannedPolicy) apply(ctx context.Context, q *connect.Broker) {
	if p == nil || p.State != topology.Create {
		return
	}
	api, vhost, err := q.API(ctx)
	if err == nil {
		err = api.SetPolicy(ctx, vhost, p.Policy)
	}
	if err != nil {
		p.Error = err.Error()
	}
	p.Set = err == nil
}

// text returns the lines about the policy for plan and apply. unchecked is the advice without a management API.
func (p *plannedPolicy) text(purpose, queues, unchecked string) string {
	switch {
	case p == nil, p.State == topology.Same:
		return ""
	case p.Set:
		return fmt.Sprintf("The policy %s was set. It %s, and replaces other policies for %s.\n", p.Name, purpose, queues)
	case p.Error != "" && p.State == topology.Unknown:
		return fmt.Sprintf("The policy that %s could not be checked (%s). If it is missing, set it:\n  %s\n", purpose, p.Error, p.Command)
	case p.Error != "":
		return fmt.Sprintf("The policy that %s was not set (%s). To set it:\n  %s\n", purpose, p.Error, p.Command)
	case p.State == topology.Create:
		return fmt.Sprintf("apply sets the policy %s, which %s.\n", p.Name, purpose)
	}
	return fmt.Sprintf("%s. It %s:\n  %s\n", unchecked, purpose, p.Command)
}
