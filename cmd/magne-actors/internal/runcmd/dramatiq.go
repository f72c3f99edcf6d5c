package runcmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/program/appconfig"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

func NewDramatiqCmd(e *term.Env) *cobra.Command {
	f := &dramatiqFlags{foreign: foreign{module: "magne_actors.dramatiq"}}
	cmd := &cobra.Command{
		Use:     "dramatiq [MODULE...]",
		Aliases: []string{"dramatiq-gevent"},
		Short:   "Run a Dramatiq application as it is, in place of `dramatiq`",
		Long: "dramatiq runs the actors of an unchanged Dramatiq application. Dramatiq's own code runs them in supervised\n" +
			"processes. The broker comes from the application; if it sets none, the embedded broker is used.\n\n" +
			"Without a MODULE, it finds the task modules of the django_dramatiq project in this directory, as\n" +
			"`manage.py rundramatiq` does.\n\n" +
			"The flags have the same names and meanings as those of `dramatiq`. Called as dramatiq-gevent, it runs the\n" +
			"actors in greenlets, and -t is their number in each process.",
		Example: "  magne-actors dramatiq proj.tasks\n  magne-actors dramatiq proj.tasks -p 4 -t 8 -Q mail video\n  magne-actors dramatiq proj.tasks --print >magne.yaml",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 && !inDjangoProject() {
				return errors.New("name the modules of the application, as for the command dramatiq; for django_dramatiq, start in the directory of manage.py")
			}
			return nil
		},
	}
	f.add(cmd)
	cmd.RunE = func(cmd *cobra.Command, words []string) error {
		f.gevent = cmd.CalledAs() == "dramatiq-gevent"
		f.refused = readOptions(cmd.Flags(), appconfig.Options("dramatiq"), os.Getenv)
		modules := f.modules(words, cmd.ArgsLenAtDash())
		if modules == nil {
			modules = []string{"django_dramatiq.setup"} // the adapter finds the other modules
			f.useDjangoVariables(cmd.Flags())
		}
		if err := f.settle(modules); err != nil {
			return f.refuse(nil, exit.UsageError(err, "the flags mean what they mean for `dramatiq`"))
		}
		if f.logPath != "" && !f.print && f.refused == nil {
			file, err := os.OpenFile(f.logPath, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600) // the errors of tasks may show their arguments
			if err != nil {
				return exit.UsageError(err, "--log-file takes a file that this user may write to")
			}
			defer file.Close()
			e.Stderr = file
		}
		least := "info"
		if f.verbose > 0 {
			least = "debug"
		}
		return logging(e, &least, func(ctx context.Context, log *slog.Logger) error { return f.run(ctx, e, log) })(cmd, nil)
	}
	return cmd
}

func inDjangoProject() bool {
	_, err := os.Stat("manage.py")
	return err == nil || os.Getenv("DJANGO_SETTINGS_MODULE") != ""
}

// useDjangoVariables applies the variables from which rundramatiq takes the defaults of -p and -t.
func (f *dramatiqFlags) useDjangoVariables(fs *pflag.FlagSet) {
	for _, v := range [][2]string{{"processes", "DRAMATIQ_NPROCS"}, {"threads", "DRAMATIQ_NTHREADS"}} {
		if value := os.Getenv(v[1]); value != "" && !fs.Changed(v[0]) && fs.Set(v[0], value) != nil {
			f.refused = append(f.refused, appconfig.RefusalError{What: v[1] + "=" + value, Do: "want a number"})
		}
	}
}

// dramatiqFlags are the supported flags of `dramatiq`.
type dramatiqFlags struct {
	foreign
	paths            []string
	verbose          int
	shutdown         int // milliseconds
	skipLogging      bool
	gevent           bool
	forks            []string
	pidPath, logPath string
	given            []givenFlag
}

// givenFlag records where a flag appeared on the command line.
type givenFlag struct {
	after int       // the number of positional arguments before it
	list  *[]string // receives the arguments that follow it; if nil, they are modules
}

// watched wraps a flag's value to report each time that the flag is set.
type watched struct {
	pflag.Value
	given func()
}

// Set implements pflag.Value.
func (w watched) Set(text string) error {
	w.given()
	return w.Value.Set(text)
}

func (f *dramatiqFlags) add(cmd *cobra.Command) {
	fs := cmd.Flags()
	w := &f.wishes
	w.Prefetch = -1
	fs.IntVarP(&w.Concurrency, "processes", "p", 0, "worker processes; 0: the number of CPUs within the container's quota")
	fs.IntVarP(&w.Threads, "threads", "t", 8, "threads of each process")
	fs.StringSliceVarP(&w.Queues, "queues", "Q", nil, "the `queues` to consume from, in place of all")
	fs.StringArrayVarP(&f.paths, "path", "P", nil, "`directories` to import the modules from")
	fs.IntVar(&f.shutdown, "worker-shutdown-timeout", 600_000, "`milliseconds` for which actors may keep running after SIGTERM")
	fs.BoolVar(&f.skipLogging, "skip-logging", false, "leave it to the application to set up Python's logging")
	fs.CountVarP(&f.verbose, "verbose", "v", "log more")
	fs.StringArrayVarP(&f.forks, "fork-function", "f", nil, "also run this `module:function` in a process of its own")
	fs.StringVar(&f.pidPath, "pid-file", "", "write the PID to this `file`")
	fs.StringVar(&f.logPath, "log-file", "", "append the log to this `file`, in place of stderr")
	f.pidFile = func(*appconfig.App) string { return f.pidPath }
	term.MayBeEmpty(cmd, "pid-file")
	term.MayBeEmpty(cmd, "log-file")
	addOptions(cmd, appconfig.Options("dramatiq"))
	f.addFlags(cmd)
	lists := map[string]*[]string{"queues": &w.Queues, "path": &f.paths}
	fs.VisitAll(func(flag *pflag.Flag) {
		flag.DefValue = strings.TrimSuffix(flag.DefValue, "[]") // the help would otherwise show "[]"
		flag.Value = watched{flag.Value, func() { f.given = append(f.given, givenFlag{fs.NArg(), lists[flag.Name]}) }}
	})
}

// modules returns the positional arguments that are modules. As in Python's argparse, the arguments
// after -Q or -P belong to that flag, up to the next flag or --. If no module is left, the last
// argument is the module.
func (f *dramatiqFlags) modules(words []string, dash int) (modules []string) {
	for i, word := range words {
		into := &modules
		for _, g := range f.given {
			if g.after <= i {
				into = g.list
			}
		}
		if into == nil || dash >= 0 && i >= dash || modules == nil && i == len(words)-1 {
			into = &modules
		}
		*into = append(*into, word)
	}
	return modules
}

// settle turns the flags into arguments for the application and for its workers.
func (f *dramatiqFlags) settle(modules []string) error {
	w := &f.wishes
	shutdown := time.Duration(f.shutdown) * time.Millisecond
	w.Shutdown = shutdown.String()
	switch {
	case w.Concurrency < 0:
		return fmt.Errorf("-p %d: want the number of processes", w.Concurrency)
	case w.Threads < 1:
		return fmt.Errorf("-t %d: want at least 1 thread", w.Threads)
	case f.shutdown < 1 || shutdown > 24*time.Hour:
		return fmt.Errorf("--worker-shutdown-timeout %d: want milliseconds, up to one day", f.shutdown)
	}
	for _, path := range f.paths {
		modules = append(modules, "--path="+path)
	}
	if f.gevent {
		modules = append(modules, "--gevent")
	}
	f.app = slices.Clone(modules)
	for _, queue := range w.Queues {
		f.app = append(f.app, "--queue="+queue)
	}
	w.Command = append([]string{"python3", "-m", f.module, "worker", "-t", strconv.Itoa(w.Threads)}, modules...)
	w.PerProcess, _ = strconv.Atoi(os.Getenv("dramatiq_queue_prefetch")) // Dramatiq's import fails if it is not a number
	for _, fork := range f.forks {
		w.Command = append(w.Command, "--fork-function="+fork)
	}
	if f.verbose > 0 {
		w.Command = append(w.Command, "-v")
	}
	if f.skipLogging {
		w.Command = append(w.Command, "--skip-logging")
	}
	return nil
}
