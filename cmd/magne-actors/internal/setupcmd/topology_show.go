package setupcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/admin/topology"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

func newTopologyShowCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show [POOL...]",
		Short: "Show the existing objects with their arguments",
		Long: "show prints the exchanges, queues and bindings of the pools that exist on the broker. Arguments come from\n" +
			"the management API or the embedded broker. Without either, show prints the configured arguments if the broker\n" +
			"confirms that they match, and - (null with -o json) if not. --all shows every object in the virtual\n" +
			"host, whoever created it, and needs the management API.",
		Example: "  magne-actors topology show\n  magne-actors topology show --all --management http://mq:15672/",
	}
	f := addTopologyFlags(cmd)
	cmd.Flags().BoolVarP(&f.all, "all", "a", false, "show every object in the virtual host")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if f.all && len(args) > 0 {
			return exit.UsageError(errors.New("--all cannot be combined with pool names"), "use one or the other")
		}
		return withComparison(e, cmd, f, args, func(_ context.Context, s *comparison) error { return s.show(f.all) })
	}
	return cmd
}

// shown is one object in the output of `topology show -o json`.
type shown struct {
	Kind      topology.Kind  `json:"kind"`
	Name      string         `json:"name"`
	Type      string         `json:"type,omitempty"`
	Durable   *bool          `json:"durable"`   // null if unknown
	Arguments map[string]any `json:"arguments"` // null if unknown
	Exchange  string         `json:"exchange,omitempty"`
	Key       string         `json:"key,omitempty"`
	Ready     *int           `json:"ready,omitempty"`
	Consumers *int           `json:"consumers,omitempty"`
	State     topology.State `json:"state,omitempty"` // the state that plan reports; omitted with --all
}

func (s *comparison) show(all bool) error {
	rows := []shown{}
	switch {
	case !all:
		for i := range s.plan.Changes {
			if c := &s.plan.Changes[i]; c.State != topology.Create && c.State != topology.Forbidden {
				rows = append(rows, s.row(c))
			}
		}
	case s.facts.Listed == nil:
		return exit.UsageError(connect.ErrCannotList, "for RabbitMQ name its management API: --management http://user:password@host:15672/ or broker.management")
	default:
		for _, o := range s.facts.Listed.Objects {
			rows = append(rows, shown{Kind: o.Kind, Name: o.Name, Type: o.Type, Durable: &o.Durable, Arguments: arguments(o.Args), Exchange: o.Exchange, Key: o.Key})
		}
	}
	t := term.NewTable("KIND", "NAME", "READY", "CONSUMERS", "PROPERTIES")
	for _, r := range rows {
		t.Row(r.Kind, display.Printable(r.Name), display.Known(r.Ready), display.Known(r.Consumers), r.properties())
	}
	return s.Env.Print(rows, t.String())
}

// row describes an existing object, using its actual properties where they are known.
func (s *comparison) row(c *topology.Change) shown {
	r := shown{Kind: c.Kind, Name: c.Name, Type: c.Type, Exchange: c.Exchange, Key: c.Key, Ready: c.Ready, Consumers: c.Consumers, State: c.State}
	if c.State == topology.Same {
		r.Durable = &c.Durable
		r.Arguments = arguments(c.Args)
	}
	if s.facts.Listed == nil || c.Kind == topology.KindBinding {
		return r
	}
	i := slices.IndexFunc(s.facts.Listed.Objects, func(o topology.Object) bool { return o.Kind == c.Kind && o.Name == c.Name })
	if i >= 0 {
		o := s.facts.Listed.Objects[i]
		r.Type = o.Type
		r.Durable = &o.Durable
		r.Arguments = arguments(o.Args)
	}
	return r
}

// arguments replaces a nil map with an empty one, because null in the output means unknown.
func arguments(args map[string]any) map[string]any {
	if args == nil {
		return map[string]any{}
	}
	return args
}

func (r *shown) properties() string {
	c := topology.Change{Object: topology.Object{Kind: r.Kind, Name: r.Name, Type: r.Type, Args: r.Arguments, Exchange: r.Exchange, Key: r.Key}}
	c.Durable = r.Durable != nil && *r.Durable
	text := detail(&c)
	switch {
	case r.Kind == topology.KindBinding && r.State == topology.Unknown:
		return text + ", if it exists: AMQP cannot list bindings"
	case r.Kind != topology.KindBinding && r.Arguments == nil:
		return "- (the arguments do not match the configuration, and AMQP cannot list them)"
	}
	return text
}

func newTopologyPermissionsCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "permissions [POOL...]",
		Short: "Print the minimal permissions that each kind of user needs",
		Long: "permissions prints the commands that give RabbitMQ users just the rights they need for the pools: a deployer\n" +
			"creates exchanges and queues, a worker consumes (declare: passive or existing), a producer publishes, an operator\n" +
			"looks into queues and handles dead letters. It connects to nothing.",
		Example: "  magne-actors topology permissions\n  magne-actors topology permissions --prefix prod- --delays -o json",
	}
	f := addConfigurationFlags(cmd)
	prefix := cmd.Flags().String("prefix", "magne-", "prefix for the user names")
	term.MayBeEmpty(cmd, "prefix")
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		q, want, err := wanted(e, f, args, false)
		if err != nil {
			return err
		}
		list := topology.Permissions(want)
		text := permissionsText(list, q.Vhost(), *prefix)
		if !q.File.InFleet() {
			text += "# If your code defines schedules or limits, add `fleet: {}` to the configuration and run this again.\n"
		}
		return e.Print(list, text)
	}
	return cmd
}

func permissionsText(list []topology.Permission, vhost, prefix string) string {
	var b strings.Builder
	for _, p := range list {
		fmt.Fprintf(&b, "# %s: %s\n", p.Identity, p.For)
		quoted := func(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
		fmt.Fprintf(&b, "rabbitmqctl set_permissions -p %s %s %s %s %s\n", quoted(vhost), quoted(prefix+p.Identity), quoted(p.Configure), quoted(p.Write), quoted(p.Read))
	}
	return b.String()
}
