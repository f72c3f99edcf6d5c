package setupcmd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/runcmd"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// NewCheckCmd returns the `check` command.
func NewCheckCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "check [PROGRAM]",
		Short: "Validate a configuration and list every error",
		Long: "check reads a configuration as run does, including environment variables and secret files,\n" +
			"and connects to nothing. It prints every error and warning with its position. If there is no\nerror, it lists the pools.\n\n" +
			"With PROGRAM, it loads that program and checks what `run PROGRAM` would use. Without a program and a\nfile, it shows the configuration of the running instance.\n\n" +
			"Exit status: 0 if the configuration is valid, 2 if not.",
		Example: "  magne-actors check -c magne.yaml\n  magne-actors check -c - -o json < magne.yaml",
	}
	file := connect.AddConfigFlag(cmd)
	program := runcmd.AddProgram(e, cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if program.Given() {
			text, err := program.Document(cmd.Context())
			if err != nil {
				return err
			}
			e.Stdin = bytes.NewReader(text)
			return runCheck(e, "-", cmp.Or(strings.Join(args, " "), "the Django project"))
		}
		if _, err := os.Stat(*file); err != nil && !cmd.Flags().Changed("config") {
			if f, asked, err := connect.ReadOrAsk(cmd.Context(), e, cmd, *file); asked && err == nil {
				connect.Warn(e, f)
				return e.Print(describe("", f), summary("the running instance", f))
			}
		}
		return runCheck(e, *file, *file)
	}
	return cmd
}

// checked is the output of `check -o json`.
type checked struct {
	File     string               `json:"file"`
	OK       bool                 `json:"ok"`
	Errors   []*config.FieldError `json:"errors"`
	Warnings []*config.FieldError `json:"warnings"`
	Broker   string               `json:"broker,omitempty"`
	Shutdown string               `json:"shutdown,omitempty"`
	Pools    []checkedPool        `json:"pools"`
}

type checkedPool struct {
	Name    string   `json:"name"`
	Queue   string   `json:"queue"`
	Codec   string   `json:"codec"`
	Mode    string   `json:"mode"`
	Workers int      `json:"workers"`               // the maximum number of workers
	Min     *int     `json:"min_workers,omitempty"` // the minimum number of workers, if the pool scales
	Slots   int      `json:"slots"`
	High    int      `json:"high"`
	Low     int      `json:"low"`
	Timeout string   `json:"timeout"`
	Tasks   []string `json:"tasks"`
	Command string   `json:"command,omitempty"` // the workers' program, without its arguments
}

func runCheck(e *term.Env, file, name string) error {
	if !e.JSON() {
		f, err := connect.Load(e, file)
		if err != nil {
			return err
		}
		connect.Warn(e, f)
		return e.Print(nil, summary(name, f))
	}
	f, err := connect.Parse(e, file)
	if f == nil {
		return err
	}
	_, err = f.Options(nil, nil)
	out := describe(name, f)
	if err != nil {
		out.OK = false
		out.Pools = []checkedPool{}
		if !errors.As(err, (*config.Errors)(&out.Errors)) {
			return err
		}
	}
	if err := e.Print(out, ""); err != nil {
		return err
	}
	if !out.OK {
		return exit.Silent(exit.CodeUsage)
	}
	return nil
}

func describe(file string, f *config.File) checked {
	out := checked{
		File: display.FileName(file), OK: true, Errors: []*config.FieldError{}, Warnings: append([]*config.FieldError{}, f.Warnings()...),
		Broker: f.Broker.Address(), Shutdown: f.Shutdown.String(),
	}
	for _, p := range f.Pools {
		c := checkedPool{
			Name: p.Name, Queue: p.Queue, Codec: p.Codec, Mode: p.Mode, Workers: p.MaxWorkers(), Slots: p.PerWorker(),
			High: p.Watermarks.High, Low: p.Watermarks.Low, Timeout: p.Timeout.Hard.String(), Tasks: p.TaskNames(), Command: command(&p),
		}
		if low := p.MinWorkers(); low < c.Workers {
			c.Min = &low
		}
		out.Pools = append(out.Pools, c)
	}
	return out
}

// command returns the program that runs a pool's tasks. It omits the arguments, which may contain
// secrets.
func command(p *config.Pool) string {
	if p.Process == nil || len(p.Process.Command) == 0 { // the configuration may be invalid
		return ""
	}
	return p.Process.Command[0]
}

// summary returns the text that `check` prints for a valid configuration.
func summary(file string, f *config.File) string {
	head := fmt.Sprintf("%s: ok, %s, broker %s\n", display.FileName(file), display.Count(len(f.Pools), "pool"), f.Broker.Address())
	t := term.NewTable("POOL", "QUEUE", "CODEC", "MODE", "WORKERS", "SLOTS", "HIGH", "LOW", "TIMEOUT", "TASKS")
	for _, p := range describe(file, f).Pools {
		timeout := p.Timeout
		if timeout == "0s" {
			timeout = "none"
		}
		workers := strconv.Itoa(p.Workers)
		if p.Min != nil {
			workers = fmt.Sprintf("%d..%d", *p.Min, p.Workers)
		}
		tasks := strings.Join(p.Tasks, ",")
		if p.Command != "" {
			tasks = "by " + p.Command
		}
		t.Row(p.Name, p.Queue, p.Codec, p.Mode, workers, p.Slots, p.High, p.Low, timeout, tasks)
	}
	text := []string{head, t.String()}
	for _, p := range f.Pools {
		if s := p.Size; s != nil && s.Running > 0 {
			text = append(text, fmt.Sprintf("%s: size.running limits the pools that share %q to %s at once\n", p.Name, s.Share, display.Count(s.Running, "job")))
		}
	}
	for _, note := range f.Notes() {
		text = append(text, note, "\n")
	}
	return strings.Join(text, "")
}
