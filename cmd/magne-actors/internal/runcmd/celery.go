package runcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/program/appconfig"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

func NewCeleryCmd(e *term.Env) *cobra.Command {
	f := celeryFlags{foreign: foreign{module: "magne_actors.celery"}}
	cmd := &cobra.Command{
		Use:   "celery -A APP",
		Short: "Run a Celery application as it is, in place of `celery worker`",
		Long: "celery runs the tasks of an unchanged Celery application. The broker, queues, concurrency and time limits\n" +
			"come from the application's settings, and Celery's own code runs the tasks in supervised processes. If\n" +
			"the settings name no broker, the embedded broker is used.\n\n" +
			"`celery status`, `celery inspect`, `celery control` and monitors such as Flower see it as a worker.\n\n" +
			"The flags have the same names and meanings as those of `celery worker`, and so have its environment\n" +
			"variables, such as CELERY_APP and CELERY_WORKER_QUEUES. Whatever magne-actors cannot do is refused at the start.",
		Example: "  magne-actors celery -A proj\n  magne-actors celery -A proj -Q mail,video -c 8 -l info\n  magne-actors celery -A proj --print >magne.yaml",
		Args: func(cmd *cobra.Command, args []string) error {
			if dash := cmd.ArgsLenAtDash(); dash >= 0 {
				args, f.appFlags = args[:dash], args[dash:]
			}
			if len(args) > 1 || len(args) == 1 && args[0] != "worker" {
				return fmt.Errorf("unexpected argument %q: the application is named by -A, and its settings belong in its configuration", args[len(args)-1])
			}
			return nil
		},
	}
	f.add(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		f.refused = readOptions(cmd.Flags(), appconfig.Options("celery"), os.Getenv)
		f.check()
		if f.name == "" {
			return f.refuse(nil, exit.UsageError(errors.New("-A is missing: which application?"), "-A proj is proj.py, or the package proj with celery.py in it"))
		}
		f.settle()
		cleanUp, err := becomeUser(f.uid, f.gid)
		if err != nil {
			return f.refuse(nil, exit.UsageError(err, "--uid and --gid take the name or id of an existing user and group, and need root"))
		}
		defer cleanUp()
		least := "info" // the workers filter by -l themselves, and their printed output is logged at info
		if strings.EqualFold(f.level, "debug") {
			least = "debug"
		}
		return logging(e, &least, func(ctx context.Context, log *slog.Logger) error { return f.run(ctx, e, log) })(cmd, nil)
	}
	return cmd
}

// celeryFlags are the supported flags of `celery worker`.
type celeryFlags struct {
	foreign
	name, host, level        string
	config                   string
	include, queues, exclude []string
	pool                     string
	autoscale                string  // "MOST,LEAST"
	hard, soft               float64 // seconds
	events                   bool
	uid, gid, pidPath        string
	passedOn                 []*pflag.Flag // the flags that only the adapter needs
	appFlags                 []string      // the words that SeparateAppFlags has left to the application
}

func (f *celeryFlags) add(cmd *cobra.Command) {
	fs := cmd.Flags()
	w := &f.wishes
	fs.StringVarP(&f.name, "app", "A", "", "the `application`, as for celery -A")
	fs.StringVar(&w.Dir, "workdir", "", "the `directory` to import it from")
	fs.StringVarP(&w.Broker, "broker", "b", "", "`URL` of RabbitMQ, in place of the application's")
	fs.StringVar(&w.Backend, "result-backend", "", "`URL` of the result backend, in place of the application's")
	fs.StringVar(&f.config, "config", "", "the `module` with its settings")
	fs.StringSliceVarP(&f.include, "include", "I", nil, "more `modules` with tasks")
	fs.StringSliceVarP(&f.queues, "queues", "Q", nil, "the `queues` to consume from, in place of the application's")
	fs.StringSliceVarP(&f.exclude, "exclude-queues", "X", nil, "`queues` of the application not to consume")
	fs.IntVarP(&w.Concurrency, "concurrency", "c", 0, "worker processes; 0: the application's setting, or the number of CPUs within the container's quota")
	fs.StringVarP(&f.pool, "pool", "P", "", "how tasks run: prefork, solo, threads or gevent. With threads and gevent, -c counts the tasks of one process")
	fs.IntVar(&w.Processes, "processes", 0, "with threads or gevent, run this `many` processes with -c tasks each")
	fs.IntVar(&w.Prefetch, "prefetch-multiplier", -1, "messages that each process may prefetch; 0 is no limit, -1 the application's setting")
	fs.IntVar(&w.MaxTasks, "max-tasks-per-child", 0, "replace a process after this many tasks")
	fs.IntVar(&w.MaxMemory, "max-memory-per-child", 0, "replace a process that uses more than this many `KiB`")
	fs.Float64Var(&f.hard, "time-limit", 0, "end a task after this many `seconds`")
	fs.Float64Var(&f.soft, "soft-time-limit", 0, "raise SoftTimeLimitExceeded in a task after this many `seconds`")
	fs.StringVarP(&f.host, "hostname", "n", "", "the worker's `name`, such as w1@%h")
	fs.BoolVarP(&f.events, "task-events", "E", false, "send events about tasks, for monitors")
	fs.StringVarP(&f.level, "loglevel", "l", "", "lowest `level` of the application's log: debug|info|warning|error")
	fs.StringVar(&f.autoscale, "autoscale", "", "scale the number of processes with the load: `MOST,LEAST`")
	fs.StringVar(&f.uid, "uid", "", "run as this `user`")
	fs.StringVar(&f.gid, "gid", "", "run as this `group`")
	fs.StringVar(&f.pidPath, "pidfile", "", "write the PID to this `file`; %n, %h and %d stand for the parts of the worker's name")
	f.addPassedOn(fs)
	f.pidFile = f.pidFileOf
	for _, name := range []string{"uid", "gid", "pidfile", "logfile", "schedule-filename", "scheduler", "statedb"} {
		term.MayBeEmpty(cmd, name) // --pidfile= is the usual way to ask for none
	}
	addOptions(cmd, appconfig.Options("celery"))
	f.addFlags(cmd)
}

// addPassedOn adds the flags that the adapter takes under the same names.
func (f *celeryFlags) addPassedOn(all *pflag.FlagSet) {
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	fs.String("loader", "", "the `class` that loads the application")
	fs.Bool("skip-checks", false, "skip Django's system checks")
	fs.StringP("logfile", "f", "", "write the application's log to this `file`")
	fs.BoolP("beat", "B", false, "also run Celery's beat; of several instances, only one runs it")
	fs.StringP("schedule-filename", "s", "", "the `file` in which beat keeps its state; also --schedule")
	fs.StringP("statedb", "S", "", "keep the ids of revoked tasks in this `file`, with .magne added to its name")
	fs.String("scheduler", "", "the `class` of beat's scheduler")
	fs.Int("heartbeat-interval", 0, "`seconds` between two heartbeat events")
	fs.Bool("without-heartbeat", false, "send no events about the worker itself")
	fs.Bool("without-mingle", false, "do not ask the other workers for the revoked tasks")
	fs.VisitAll(func(flag *pflag.Flag) { f.passedOn = append(f.passedOn, flag) })
	all.AddFlagSet(fs)
}

// pidFileOf returns the path of the pid file, with Celery's placeholders replaced.
func (f *celeryFlags) pidFileOf(app *appconfig.App) string {
	name, host, _ := strings.Cut(app.Remote.Node, "@")
	_, domain, _ := strings.Cut(host, ".")
	path := strings.NewReplacer("%%", "%", "%p", app.Remote.Node, "%n", name, "%h", host, "%d", domain, "%i", "0", "%I", "").Replace(f.pidPath)
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(f.wishes.Dir, path)
}

// check refuses the values that Celery refuses. It resets them, so that the application can still be
// inspected for further refusals. The adapter checks the pool, which the application may set too.
func (f *celeryFlags) check() {
	refuse := func(flag string, value any, want string) {
		f.refused = append(f.refused, appconfig.RefusalError{What: fmt.Sprint(flag, " ", value), Do: "want " + want})
	}
	if f.wishes.Processes < 0 {
		refuse("--processes", f.wishes.Processes, "the number of processes")
	}
	if f.wishes.Concurrency < 0 {
		refuse("-c", f.wishes.Concurrency, "the number of processes")
		f.wishes.Concurrency = 0
	}
	known := []string{"", "debug", "info", "warning", "error", "critical", "fatal"}
	if !slices.Contains(known, strings.ToLower(f.level)) {
		refuse("-l", f.level, strings.Join(known[1:], ", "))
		f.level = ""
	}
	if f.autoscale == "" {
		return
	}
	most, least, _ := strings.Cut(f.autoscale, ",")
	low, err := strconv.Atoi(cmp.Or(least, "0"))
	high, bad := strconv.Atoi(most)
	low, high = min(low, high), max(low, high) // Celery takes them in either order
	if err != nil || bad != nil || low < 0 || high < max(low, 1) {
		refuse("--autoscale", f.autoscale, "the most and the fewest processes, such as 8,2")
		f.autoscale = ""
		return
	}
	f.wishes.Concurrency = high
	f.wishes.Least = max(low, 1)
}

// settle turns the flags into arguments for the application and for its workers.
func (f *celeryFlags) settle() {
	w := &f.wishes
	number := func(n float64) string { return strconv.FormatFloat(max(n, 0), 'f', -1, 64) }
	f.app = []string{"-A", f.name}
	for _, flag := range [][2]string{
		{"--config", f.config},
		{"-I", strings.Join(f.include, ",")},
		{"-Q", strings.Join(f.queues, ",")},
		{"-X", strings.Join(f.exclude, ",")},
		{"-c", strconv.Itoa(w.Concurrency)},
		{"-P", f.pool},
		{"-n", f.host},
		{"-l", f.level},
		{"--autoscale", f.autoscale},
		{"--prefetch-multiplier", strconv.Itoa(max(w.Prefetch, 0))},
		{"--max-tasks-per-child", strconv.Itoa(max(w.MaxTasks, 0))},
		{"--max-memory-per-child", strconv.Itoa(max(w.MaxMemory, 0))},
		{"--time-limit", number(f.hard)},
		{"--soft-time-limit", number(f.soft)},
	} {
		if flag[1] != "" && flag[1] != "0" {
			f.app = append(f.app, flag[:]...)
		}
	}
	if f.events {
		f.app = append(f.app, "-E")
	}
	for _, flag := range f.passedOn {
		if value := flag.Value.String(); value != flag.DefValue && flag.NoOptDefVal != "" {
			f.app = append(f.app, "--"+flag.Name)
		} else if value != flag.DefValue {
			f.app = append(f.app, "--"+flag.Name+"="+value)
		}
	}
	for _, word := range f.appFlags {
		f.app = append(f.app, "--user-arg="+word)
	}
	if len(f.app) > 2 {
		w.Command = append([]string{"python3", "-m", f.module, "worker"}, f.app...)
	}
	if w.Dir != "" { // the workers start in this directory
		f.app = append(f.app, "--workdir", w.Dir)
	}
	if w.Backend != "" { // pass it in the environment, because a command line would expose its password
		f.env = []string{"CELERY_RESULT_BACKEND=" + w.Backend}
	}
}
