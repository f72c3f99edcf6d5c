package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// backlogArg names the scenario that measures backlogs of limited jobs.
const backlogArg = "backlog"

const (
	setupDefault = "default" // the embedded broker and SQLite
	setupServers = "servers" // RabbitMQ and PostgreSQL
)

// backlogOptions holds the flags of the backlog scenario.
type backlogOptions struct {
	commonOptions

	binary, rows, setups string
	scale                float64
	window, timeout      time.Duration
}

// backlogRow is one figure, and the figure of the same run that it is compared with.
type backlogRow struct {
	Setup    string  `json:"setup"`
	Figure   string  `json:"figure"`
	Unit     string  `json:"unit"`
	Value    float64 `json:"value"`
	Against  string  `json:"against"`
	Baseline float64 `json:"baseline"`
	Ratio    float64 `json:"ratio"`
	Note     string  `json:"note,omitempty"` // the waits that have timed out
}

func runBacklog(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	o := &backlogOptions{commonOptions: commonOptions{runs: 1}}
	err := o.parse(backlogArg, args, stderr, func(fs *flag.FlagSet) {
		fs.StringVar(&o.binary, "binary", "", "the `path` of the magne-actors to measure (default: build this checkout)")
		fs.StringVar(&o.rows, "rows", allBacklogRows, "the workloads")
		fs.StringVar(&o.setups, "setups", setupDefault+","+setupServers, "default is the embedded broker with SQLite, and servers is RabbitMQ with PostgreSQL")
		fs.Float64Var(&o.scale, "scale", 1, "multiplies the numbers of jobs")
		fs.DurationVar(&o.window, "for", time.Minute, "how long to measure CPU time")
		fs.DurationVar(&o.timeout, "timeout", 2*time.Minute, "how long to wait for jobs; a row says if that was too short")
	}, o.check)
	if err != nil {
		return usageStatus(err, stderr)
	}
	return show(&o.commonOptions, stdout, stderr, func(p *progress) ([]backlogRow, error) { return measureBacklogs(ctx, o, p) }, backlogTable)
}

func (o *backlogOptions) check() error {
	for name := range strings.SplitSeq(o.rows, ",") {
		if backlogWorkloads()[name] == nil {
			return fmt.Errorf("-rows %q: want some of %s", name, allBacklogRows)
		}
	}
	for name := range strings.SplitSeq(o.setups, ",") {
		if name != setupDefault && name != setupServers {
			return fmt.Errorf("-setups %q: want %s or %s", name, setupDefault, setupServers)
		}
	}
	if o.scale <= 0 || o.window <= 0 || o.timeout <= 0 {
		return errors.New("-scale, -for and -timeout must be more than 0")
	}
	return nil
}

func measureBacklogs(ctx context.Context, o *backlogOptions, p *progress) (all []backlogRow, err error) {
	dir, err := os.MkdirTemp("", "magne-backlog-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if o.binary == "" {
		p.startPhase("%s: building magne-actors", backlogArg)
		o.binary, err = buildActors(ctx, dir)
	} else {
		o.binary, err = filepath.Abs(o.binary)
	}
	if err != nil {
		return nil, err
	}
	for setup := range strings.SplitSeq(o.setups, ",") {
		for _, name := range slices.Repeat(strings.Split(o.rows, ","), o.runs) {
			p.startPhase("%s: %s, %s", backlogArg, setup, name)
			f := &backlogFixture{backlogOptions: o, setup: setup, parent: dir}
			rows := backlogWorkloads()[name](f, ctx)
			f.stop()
			if f.err != nil {
				p.clear()
				_ = backlogTable(p.out, all) // the finished rows have taken minutes
				return nil, fmt.Errorf("%s, %s: %w", setup, name, f.err)
			}
			for _, r := range rows {
				r.Setup = setup
				r.Ratio = r.Value / r.Baseline
				r.Note = strings.Join(slices.Compact(slices.Clone(f.notes)), "; ")
				all = append(all, r)
			}
		}
	}
	return all, nil
}

// backlogTable prints Markdown.
func backlogTable(w io.Writer, rows []backlogRow) error {
	var text strings.Builder
	text.WriteString("| set-up | figure | value | compared with | its value | ratio | note |\n|---|---|--:|---|--:|--:|---|\n")
	for _, r := range rows {
		fmt.Fprintf(&text, "| %s | %s | %.2f %s | %s | %.2f %s | **%.2f** | %s |\n", r.Setup, r.Figure, r.Value, r.Unit, r.Against, r.Baseline, r.Unit, r.Ratio, r.Note)
	}
	_, err := io.WriteString(w, text.String())
	return err
}
