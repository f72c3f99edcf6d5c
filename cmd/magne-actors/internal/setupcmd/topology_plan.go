package setupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/admin/topology"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

func newTopologyPlanCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "plan [POOL...]",
		Short: "Show what apply would create, and what differs",
		Long: "plan checks every object that the pools need, and changes nothing. It reports objects that exist with\n" +
			"other arguments, which would fail to declare with error 406, and quotes the broker's error. With the\n" +
			"management API it also lists each differing argument. Without that API, bindings are unknown.\n\n" +
			"Exit status: 0 the plan can be applied, 1 something differs or may not be created; with --exit-code\n" +
			"also 1 when there is something to create, 2 usage or configuration, 3 the broker cannot be reached,\n" +
			"75 the command did not finish in time.",
		Example: "  magne-actors topology plan\n  magne-actors topology plan --exit-code -o json mail",
	}
	f := addTopologyFlags(cmd)
	exitCode := cmd.Flags().Bool("exit-code", false, "exit with 1 when there is something to create")
	f.addVerbose(cmd, "also print unchanged objects and every delay queue")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return withComparison(e, cmd, f, args, func(ctx context.Context, s *comparison) error {
			out := s.planned(ctx, true)
			if err := e.Print(out, out.text(f.verbose)); err != nil {
				return err
			}
			if err := cmp.Or(s.checkEventQueues(), s.checkExisting()); err != nil {
				return err
			}
			if out.Blocked || *exitCode && out.Create > 0 {
				return exit.Silent(exit.CodeError)
			}
			return nil
		})
	}
	return cmd
}

func newTopologyApplyCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "apply [POOL...]",
		Short: "Create the missing exchanges, queues and bindings",
		Long: "apply creates the exchanges, queues and bindings that are missing, and changes nothing that exists. When\n" +
			"something differs or may not be created, it does nothing at all. It is safe to repeat. With the management\n" +
			"API, it also sets the policies that `topology policy` prints, if the broker needs them.\n\n" +
			"Exit status: 0 everything exists, 1 something differs, may not be created or was refused, 2 usage or configuration,\n" +
			"3 the broker cannot be reached, 75 the command did not finish in time.",
		Example: "  magne-actors topology apply --url amqp://deployer:secret@mq/\n  magne-actors topology apply --delays -o json",
	}
	f := addTopologyFlags(cmd)
	f.addVerbose(cmd, "also print unchanged objects and every delay queue")
	policy := cmd.Flags().Bool("policy", true, "set the policies for magne.v1.*; --policy=false leaves the broker's policies alone")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return withComparison(e, cmd, f, args, func(ctx context.Context, s *comparison) error { return s.apply(ctx, f.verbose, *policy) })
	}
	return cmd
}

func (s *comparison) apply(ctx context.Context, all, withPolicy bool) error {
	if err := cmp.Or(s.checkEventQueues(), s.checkExisting()); err != nil {
		return err
	}
	out := s.planned(ctx, withPolicy)
	if out.Blocked {
		err := s.Env.Print(out, out.text(all))
		return errors.Join(err, exit.Failed(exit.CodeError, errors.New("nothing was created"), "the lines above list the conflicts and how to fix them"))
	}
	p := term.NewProgress(s.Env.Stderr, "creating")
	n, err := topology.Apply(ctx, s.Admin, s.plan, func(n int) { p.Step(n, out.Create+out.Unknown, "created %d of %d", n, out.Create+out.Unknown) })
	p.End()
	if errors.Is(err, topology.ErrNoRoom) {
		return exit.Failed(exit.CodeError, err, "nothing was created: raise the limit (max-queues), or declare fewer delay queues. "+
			"--max-delay 30s needs 31, 8m needs 46, 2h needs 61, 36h needs 76, and 24d needs 91")
	}
	out.Declared = &n
	out.Policy.apply(ctx, s.Broker)
	if err != nil {
		err = connect.Refused(err)
	}
	return errors.Join(s.Env.Print(out, out.text(all)), err)
}

// checkEventQueues refuses to create a queue that should already exist. Nothing would be bound to it, so a pool
// with a misspelt name would be healthy and idle.
func (s *comparison) checkEventQueues() error {
	for i := range s.File.Pools {
		p := &s.File.Pools[i]
		isMissing := func(c topology.Change) bool {
			return c.Kind == topology.KindQueue && c.Name == p.Queue && c.State == topology.Create
		}
		if p.Events != nil && p.Declare == "passive" && p.Exchange == nil && slices.ContainsFunc(s.plan.Changes, isMissing) {
			return exit.Failed(exit.CodeError, fmt.Errorf("the queue %q, whose events the pool %s consumes, does not exist", p.Queue, p.Name),
				"check its name and the virtual host, or let its application declare it first; for a new queue, give the pool an exchange or declare: create")
		}
	}
	return nil
}

// checkExisting refuses to create the queue or the exchange of a pool with declare: existing.
func (s *comparison) checkExisting() error {
	for _, c := range s.plan.Changes {
		mustExist := func(p config.Pool) bool {
			isItsQueue := c.Kind == topology.KindQueue && c.Name == p.Queue
			isItsExchange := c.Kind == topology.KindExchange && p.Exchange != nil && c.Name == p.Exchange.Name
			return p.Declare == "existing" && (isItsQueue || isItsExchange)
		}
		if i := slices.IndexFunc(s.File.Pools, mustExist); i >= 0 && c.State == topology.Create {
			return exit.Failed(exit.CodeError, fmt.Errorf("the %s %q does not exist, and the pool %s has declare: existing", c.Kind, c.Name, s.File.Pools[i].Name),
				"check its name and the virtual host, or let its application declare it first; to create it, use declare: create")
		}
	}
	return nil
}

// planned is the output of `topology plan` and `topology apply` with -o json.
type planned struct {
	Broker  string `json:"broker"` // the URL without user and password
	Product string `json:"product"`
	Version string `json:"version"`

	topology.Plan
	Create    int  `json:"create"`
	Same      int  `json:"same"`
	Differs   int  `json:"differs"`
	Accepted  int  `json:"accepted"`
	Forbidden int  `json:"forbidden"`
	Unknown   int  `json:"unknown"`
	Blocked   bool `json:"blocked"`            // whether apply refuses to run
	Declared  *int `json:"declared,omitempty"` // the number of objects that apply declared

	Policy *plannedPolicies `json:"policy,omitempty"` // only on RabbitMQ
}

func (s *comparison) planned(ctx context.Context, withPolicy bool) *planned {
	p := s.plan
	o := &planned{
		Broker: s.Where(), Plan: p, Blocked: p.Blocked(),
		Create: p.Count(topology.Create), Same: p.Count(topology.Same), Differs: p.Count(topology.Differs),
		Accepted: p.Count(topology.Accepted), Forbidden: p.Count(topology.Forbidden), Unknown: p.Count(topology.Unknown),
	}
	o.Product, o.Version = s.Admin.Product()
	if withPolicy && o.Product == "RabbitMQ" {
		o.Policy = planPolicies(ctx, s.Broker, p.NeedsDeadLetterPolicy(o.Version))
	}
	return o
}

// text formats the plan for a terminal. Unless all is true, it omits unchanged objects and summarizes
// the delay queues and unknown bindings.
func (o *planned) text(all bool) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s %s\n", o.Broker, o.Product, o.Version)
	t := term.NewTable()
	summed := map[topology.State]int{}
	unseen := 0
	var exits []string // queues whose binding from the delay queues could not be checked
	for i := range o.Changes {
		c := &o.Changes[i]
		switch {
		case all:
		case c.State == topology.Same:
			continue
		case c.Kind == topology.KindBinding && c.State == topology.Unknown:
			unseen++
			if c.IsExit() {
				exits = append(exits, display.Printable(c.Name))
			}
			continue
		case c.State == topology.Accepted && o.Declared != nil: // the broker's refusal would look like a failure of apply
			t.Row(c.State, c.Kind, display.Printable(c.Name), "exists, and is used as it is")
			continue
		case isDelayObject(c) && (c.State == topology.Create || c.State == topology.Forbidden):
			summed[c.State]++
			continue
		}
		t.Row(c.State, c.Kind, display.Printable(c.Name), detail(c))
		for _, d := range c.Differences {
			t.Row("", "", "  "+display.Printable(d.Property), fmt.Sprintf("want %s, have %s", jsonText(d.Want), jsonText(d.Have)))
		}
		if c.Do != "" {
			t.Row("", "", "  ->", c.Do)
		}
	}
	for _, state := range []topology.State{topology.Create, topology.Forbidden} {
		if n := summed[state]; n > 0 {
			t.Row(state, "delays", "magne.v1.delay.*", fmt.Sprintf("%d exchanges, queues and bindings for delays; --verbose shows them", n))
		}
	}
	b.WriteString(t.String())
	if unseen > 0 {
		fmt.Fprintf(&b, "%s cannot be seen: AMQP cannot list bindings, and the management API is not available (broker.management, --management).\n"+
			"apply declares them again, which is harmless if they exist.\n", display.Count(unseen, "binding"))
	}
	if len(exits) > 0 && o.Declared == nil {
		fmt.Fprintf(&b, "They include bindings from the exchange %s. If a queue lacks that binding, its retries and delayed messages\n"+
			"end in the queue %s. This concerns: %s.\n", delayqueue.DeliverExchange, delayqueue.UndeliveredQueue, strings.Join(exits, ", "))
	}
	b.WriteString(o.Policy.text())
	if o.Declared != nil {
		return b.String() + o.applyTotals()
	}
	return b.String() + o.planTotals()
}

// applyTotals returns the last line of the text after apply.
func (o *planned) applyTotals() string {
	before := fmt.Sprintf("%d missing, %d existing", o.Create, o.Same+o.Accepted)
	if o.Unknown > 0 {
		before += fmt.Sprintf(", %d that could not be checked", o.Unknown)
	}
	return fmt.Sprintf("%s declared (before: %s)\n", display.Count(*o.Declared, "object"), before)
}

// planTotals returns the last line of the text of a plan.
func (o *planned) planTotals() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d to create, %d unchanged, %d differ", o.Create, o.Same, o.Differs)
	for _, more := range []struct {
		n    int
		what string
	}{{o.Accepted, "differ and are accepted"}, {o.Forbidden, "may not be created by this user"}, {o.Unknown, "unknown"}} {
		if more.n > 0 {
			fmt.Fprintf(&b, ", %d %s", more.n, more.what)
		}
	}
	b.WriteByte('\n')
	return b.String()
}

// isDelayObject reports whether c is one of the hundreds of objects that make up the delay queues.
func isDelayObject(c *topology.Change) bool {
	return strings.HasPrefix(c.Name, "magne.v1.delay.") || strings.HasPrefix(c.Exchange, "magne.v1.delay.")
}

// detail returns the last column of a plan row: the reason for the state, or else the object's
// properties.
func detail(c *topology.Change) string {
	switch {
	case c.State == topology.Accepted:
		return "used as it is, although it differs: " + c.Why
	case c.Why != "":
		return c.Why
	case c.Kind == topology.KindBinding:
		return fmt.Sprintf("from exchange %s with key %s", display.Printable(c.Exchange), display.Printable(c.Key))
	}
	words := []string{}
	if c.Type != "" {
		words = append(words, c.Type)
	}
	if c.Durable {
		words = append(words, "durable")
	}
	for _, name := range slices.Sorted(maps.Keys(c.Args)) {
		words = append(words, name+"="+jsonText(c.Args[name]))
	}
	return strings.Join(words, " ")
}

// jsonText formats a value as JSON without surrounding quotes, or as "nothing" if it is nil.
func jsonText(v any) string {
	if v == nil {
		return "nothing"
	}
	return strings.Trim(display.JSON(v), `"`)
}
