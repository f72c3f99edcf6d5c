package setupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/admin/doctor"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/program/probe"
)

// NewDoctorCmd returns the `doctor` command.
func NewDoctorCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Diagnose problems with a configuration and its broker",
		Long: "doctor checks a configuration against its broker: connectivity, version differences, permissions,\n" +
			"queues that exist with other arguments, policies that drop messages, timeouts, prefetch, clock skew\n" +
			"and the limit on open files. It also checks the databases that the configuration names. It sends test\n" +
			"messages to queues of its own, also through the delay queues if they exist, and changes nothing else.\n" +
			"Without a configuration file, it uses the configuration of the running instance.\n" +
			"If neither AMQP nor the management API can answer a check,\n" +
			"doctor reports it as unknown and says how to check by hand.\n\n" +
			"Exit status: 0 no errors (warnings are allowed), 1 errors, 2 usage or configuration, 3 the broker cannot be reached,\n" +
			"75 the command did not finish in time.",
		Example: "  magne-actors doctor\n" +
			"  magne-actors doctor --management http://monitor:secret@mq:15672/\n" +
			"  rabbitmqctl -q environment --formatter json >env.json\n" +
			"  magne-actors doctor --environment env.json",
		Args: connect.NoFile,
	}
	f := &doctorFlags{}
	f.topologyFlags = addTopologyFlags(cmd)
	cmd.Flags().StringVar(&f.environment, "environment", "", "`file` with the output of `rabbitmqctl -q environment --formatter json`, - for stdin")
	f.addVerbose(cmd, "also print the checks that passed")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return runDoctor(e, cmd, f) }
	return cmd
}

type doctorFlags struct {
	*topologyFlags
	environment string
}

// diagnosis is the output of `doctor -o json`.
type diagnosis struct {
	File     string           `json:"file"` // empty if the running instance has no configuration file
	Broker   string           `json:"broker"`
	Product  string           `json:"product,omitempty"`
	Version  string           `json:"version,omitempty"`
	Errors   int              `json:"errors"`
	Warnings int              `json:"warnings"`
	Unknown  int              `json:"unknown"`
	Info     int              `json:"info"`
	Findings []doctor.Finding `json:"findings"`
}

func runDoctor(e *term.Env, cmd *cobra.Command, f *doctorFlags) error {
	ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	x, err := examine(ctx, e, f)
	if err != nil {
		return err
	}
	return connect.Within(ctx, f.Timeout, func(ctx context.Context) error {
		reached, err := x.ask(ctx)
		if err != nil {
			return err
		}
		d := x.diagnosis(x.FileName(ctx))
		if err := e.Print(d, d.text(f.verbose)); err != nil {
			return err
		}
		switch {
		case !reached:
			return exit.Silent(exit.CodeUnreachable)
		case d.Errors > 0:
			return exit.Silent(exit.CodeError)
		}
		return nil
	})
}

// examination holds a configuration and the facts that doctor has collected so far.
type examination struct {
	*connect.Broker
	facts     doctor.Facts
	questions doctor.Questions
}

// examine reads the configuration and collects the facts that need no broker.
func examine(ctx context.Context, e *term.Env, f *doctorFlags) (*examination, error) {
	q, want, err := wanted(e, f.topologyFlags, nil, true) //nolint:contextcheck // it has its own timeouts
	if err != nil {
		return nil, err
	}
	q.Dialer.ConnectionName = "magne-actors doctor"
	x := &examination{Broker: q, facts: doctor.Of(q.File)}
	x.questions.Want = want
	x.facts.VHost = q.Vhost()
	x.facts.User, x.facts.Remote = userOf(q.Dialer.URL)
	if q.Dialer.External {
		x.facts.User = q.Dialer.ExternalUser
	} else if q.Dialer.Login != nil {
		x.facts.User = cmp.Or(q.File.Broker.Auth.User, x.facts.User)
	}
	if hasPlaceholderURL(&q.Dialer) {
		x.facts.Remote = false
		x.facts.Lint = slices.DeleteFunc(slices.Clone(x.facts.Lint), func(w *config.FieldError) bool { return w.Path == "broker.url" })
	}
	if f.environment != "" {
		if x.facts.Settings, err = settings(e, f.environment); err != nil {
			return nil, exit.UsageError(err, "on the broker: rabbitmqctl -q environment --formatter json >env.json, then --environment env.json")
		}
	}
	if q.ManagementURL() != "" {
		if x.questions.API, x.questions.VHost, err = q.API(ctx); err != nil {
			return nil, err
		}
	}
	return x, nil
}

// hasPlaceholderURL reports whether the host in the URL is no machine, because a Go program uses amqp.Local
// or its own type of dialer.
func hasPlaceholderURL(d *amqp.Dialer) bool {
	return d.NetDial != nil && (d.URL == control.UnknownBroker || d.URL == amqp.Local(nil).URL)
}

func settings(e *term.Env, file string) (*doctor.Settings, error) {
	in := e.Stdin
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return nil, err
		}
		defer func() { _ = f.Close() }()
		in = f
	}
	text, err := io.ReadAll(io.LimitReader(term.Text(in), 16<<20))
	if err != nil {
		return nil, err
	}
	return doctor.ParseSettings(text)
}

// ask connects to the broker and collects the remaining facts. An unreachable broker is recorded as a
// fact, not returned as an error.
func (x *examination) ask(ctx context.Context) (reached bool, err error) {
	x.facts.Control = controlOf(ctx, x.File)
	if !x.Flags.Library || x.File.Store.URL != "" { // the URL of a Go program's own *sql.DB is unknown
		connect.AddOutboxes(ctx, x.File)
		x.facts.AskDatabases(ctx, x.File)
	}
	address := doctor.Address{Address: x.Where(), Path: "broker.url"}
	switch b := x.File.Broker; {
	case x.facts.Embedded:
		address.Path = "broker.embedded.listen"
	case b.URL == "" && len(b.URLs) > 0:
		address.Path = "broker.urls"
	}
	admin, err := x.reach(ctx, address)
	if admin == nil || err != nil {
		return false, err
	}
	defer admin.Close(ctx)
	p := term.NewProgress(x.Env.Stderr, "examining")
	x.questions.Progress = func(n int) { p.Show(n, len(x.questions.Want), "nothing is changed") }
	err = x.facts.Ask(ctx, admin, x.questions)
	p.End()
	if err == nil && x.facts.Blocked == "" {
		x.facts.Probe = new(probe.Once(ctx, x.Dialer))
		err = ctx.Err() // the probe cannot tell a timeout from a fault of the broker
	}
	for _, o := range x.Overruled(ctx) {
		x.facts.Overruled = append(x.facts.Overruled, doctor.Overruled{Path: o.Path, What: display.Harmless(o.What), Do: connect.OverruledRemedy})
	}
	return true, err
}

// addressTimeout limits the connection attempt to each of several addresses. `run` uses the same
// limit.
const addressTimeout = 10 * time.Second

// reach tries every broker address and records the results. It returns the first successful
// connection, or nil. address is the template for those results.
func (x *examination) reach(ctx context.Context, address doctor.Address) (*amqp.Admin, error) {
	var first *amqp.Admin
	urls := x.Dialer.URLs
	if len(urls) == 0 {
		urls = []string{x.Dialer.URL}
	}
	for _, u := range urls {
		d := x.Dialer
		d.URL = u
		d.URLs = nil
		if len(urls) > 1 {
			address.Address = connect.WithoutLogin(u)
		}
		limited := ctx
		cancel := context.CancelFunc(func() {})
		if len(urls) > 1 {
			limited, cancel = context.WithTimeout(ctx, addressTimeout)
		}
		admin, err := d.Admin(limited)
		cancel()
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		address.Err = ""
		address.Denied = false
		if err != nil {
			address.Err = strings.TrimPrefix(err.Error(), "amqp: ")
			address.Denied = errors.Is(err, broker.ErrDenied)
		}
		x.facts.Addresses = append(x.facts.Addresses, address)
		switch {
		case err != nil:
		case first == nil:
			first = admin
		default:
			admin.Close(ctx)
		}
	}
	return first, nil
}

// diagnosis runs the checks, and adds to each finding its position in the configuration file, if there is one.
func (x *examination) diagnosis(file string) *diagnosis {
	list := doctor.Judge(x.facts)
	for i := range list {
		l := &list[i]
		if l.Path != "" && l.Source == "" {
			l.Source, l.Line, l.Column = x.File.Place(l.Path)
		}
		if file == "" && l.Source == x.File.Path() { // the name of an environment variable stays
			l.Source = ""
			l.Line = 0
			l.Column = 0
		}
	}
	d := &diagnosis{
		File: file, Broker: x.Where(), Findings: list,
		Errors: doctor.Count(list, doctor.Error), Warnings: doctor.Count(list, doctor.Warning),
		Unknown: doctor.Count(list, doctor.Unknown), Info: doctor.Count(list, doctor.Info),
	}
	if b := x.facts.Broker; b != nil {
		d.Product = b.Product
		d.Version = b.Version
	}
	return d
}

// text formats the diagnosis for a terminal. It omits Info findings unless all is true.
func (d *diagnosis) text(all bool) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: broker %s", cmp.Or(d.File, "the running instance"), d.Broker)
	if d.Product != "" {
		fmt.Fprintf(&b, ", %s %s", d.Product, d.Version)
	}
	b.WriteByte('\n')
	for i := range d.Findings {
		f := &d.Findings[i]
		if f.Severity == doctor.Info && !all {
			continue
		}
		fmt.Fprintf(&b, "%s (%s): %s\n", f.Severity, f.Check, f.What)
		if where := f.Where(); where != "" {
			fmt.Fprintf(&b, "  at %s\n", where)
		}
		if f.Do != "" {
			fmt.Fprintf(&b, "  -> %s\n", f.Do)
		}
	}
	fmt.Fprintf(&b, "%s, %s, %d unknown, %d fine\n", display.Count(d.Errors, "error"), display.Count(d.Warnings, "warning"), d.Unknown, d.Info)
	return b.String()
}

// userOf returns the user name in a URL, and whether the host is another machine.
func userOf(address string) (user string, remote bool) {
	u, err := url.Parse(address)
	if err != nil {
		return "", false
	}
	host := u.Hostname()
	ip, err := netip.ParseAddr(host)
	remote = host != "localhost" && (err != nil || !ip.IsLoopback())
	if u.User == nil {
		return "guest", remote // the AMQP client's default user
	}
	return u.User.Username(), remote
}

// controlOf checks the control socket, without creating it or its usual directory.
func controlOf(ctx context.Context, f *config.File) doctor.Control {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	instance, _ := connect.FindInstance(ctx, f) // if several match, any of them will do
	c := doctor.Control{Socket: instance.Socket}
	switch s, err := instance.Status(ctx); {
	case err == nil:
		c.Answers = true
		c.Version = s.Version
		c.Warnings = s.Warnings
		return c
	case errors.Is(err, control.ErrOtherInstance):
		c.Socket = control.FreeSocket(c.Socket)
	}
	if info, err := os.Lstat(c.Socket); err == nil {
		c.Mode = info.Mode()
	}
	if _, err := os.Stat(filepath.Dir(c.Socket)); err != nil {
		return c // `run` will create the directory
	}
	if !f.SetsSocket() {
		c.Socket = control.UsableSocket(c.Socket)
	}
	if err := control.Check(c.Socket); err != nil && !errors.Is(err, net.ErrClosed) {
		c.Err = err.Error()
	}
	return c
}
