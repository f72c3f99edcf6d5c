package topology

import (
	"fmt"
	"maps"
	"strings"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/admin/management"
)

const (
	// PolicyName is the name of the policy that [Policy] returns.
	PolicyName = "magne-actors"
	// OwnPrefix begins the names of the queues and exchanges that the runtime owns.
	OwnPrefix = "magne.v1."

	deadLetterPolicyName = "magne-actors-dead-letters"
	leastPriority        = 1000
)

// Policy returns the policy that protects the runtime's own queues and exchanges from the others in a
// virtual host. RabbitMQ applies only the matching policy with the highest priority.
//
// A policy must define something. This definition is valid for every queue type, and matters only if an
// operator policy limits the length: a full queue then refuses a message instead of dropping one.
func Policy(others []management.Policy) management.Policy {
	p := management.Policy{Name: PolicyName, Pattern: `^magne\.v1\.`, ApplyTo: "all", Priority: leastPriority, Definition: map[string]any{"overflow": "reject-publish"}}
	for i := range others {
		if other := &others[i]; other.Name != PolicyName && other.Name != deadLetterPolicyName {
			p.Priority = max(p.Priority, other.Priority+1)
		}
	}
	return p
}

// DeadLetterPolicy returns the policy that lifts the delivery limit of dead-letter queues that were declared
// without [amqp.DeadLetterLimit]. It takes the place of [Policy] for the dead-letter queues. The limit cannot be a
// part of that policy, which would then no longer apply to classic queues. It keeps the keys that an administrator
// has added to that policy.
func DeadLetterPolicy(others []management.Policy) management.Policy {
	p := Policy(others)
	for _, other := range others {
		if other.Name == PolicyName {
			maps.Copy(p.Definition, other.Definition)
			p.Priority = max(p.Priority, other.Priority)
		}
	}
	p.Name = deadLetterPolicyName
	p.Pattern = `^magne\.v1\.dead\.`
	p.ApplyTo = "quorum_queues"
	p.Priority++
	p.Definition["delivery-limit"] = amqp.DeadLetterLimit
	return p
}

// PolicyCommand returns the shell command that sets a policy.
func PolicyCommand(vhost string, p management.Policy) string {
	return fmt.Sprintf("rabbitmqctl set_policy -p %s --apply-to %s --priority %d %s %s %s",
		ShellQuote(vhost), p.ApplyTo, p.Priority, p.Name, ShellQuote(p.Pattern), ShellQuote(display.JSON(p.Definition)))
}

// ShellQuote quotes s as one word for a POSIX shell.
func ShellQuote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
