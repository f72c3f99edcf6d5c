package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"text/tabwriter"
	"time"
)

// backupArg names the scenario that backs up a busy instance.
const backupArg = "backup"

// backupOptions holds the flags of the backup scenario.
type backupOptions struct {
	commonOptions

	megabytes, rate int
}

// backupRow is the result of one backup.
type backupRow struct {
	Scenario      string       `json:"scenario"`
	Megabytes     int64        `json:"megabytes"`
	Seconds       float64      `json:"seconds"`
	PeakMegabytes float64      `json:"peak_megabytes"` // resident memory of the command
	With          slowestSends `json:"with"`           // during the backup, and for a second after it
	Without       slowestSends `json:"without"`        // for the same time without a backup
}

// slowestSends has the longest wait of a send of each kind.
type slowestSends struct {
	PlainMS    float64 `json:"plain_ms"`
	RecordedMS float64 `json:"recorded_ms"` // with RecordQueued, which also waits for the job store
}

func runBackup(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	o := new(backupOptions)
	err := o.parse(backupArg, args, stderr, func(fs *flag.FlagSet) {
		fs.IntVar(&o.megabytes, "mb", 1000, "size of the data, half of it in the job store; a tenth of it is measured first")
		fs.IntVar(&o.rate, "rate", 200, "jobs a second")
	}, func() error {
		if o.megabytes < 10 || o.rate < 1 {
			return errors.New("-mb must be at least 10, and -rate at least 1")
		}
		return nil
	})
	if err != nil {
		return usageStatus(err, stderr)
	}
	return show(&o.commonOptions, stdout, stderr, func(p *progress) ([]backupRow, error) { return measureBackups(ctx, o, p) }, backupTable)
}

func measureBackups(ctx context.Context, o *backupOptions, p *progress) (rows []backupRow, err error) {
	p.startPhase("%s: building magne-actors", backupArg)
	f, err := newBackupFixture(ctx)
	if err != nil {
		return nil, err
	}
	defer f.close(ctx)
	for _, megabytes := range []int{o.megabytes / 10, o.megabytes} {
		p.startPhase("%s: storing %d MB", backupArg, megabytes)
		if err := f.fill(ctx, int64(megabytes)*1e6); err != nil {
			return nil, err
		}
		for i := range o.runs {
			p.startPhase("%s: %d MB, run %d of %d", backupArg, megabytes, i+1, o.runs)
			r, err := measureBackup(ctx, f, o.rate)
			if err != nil {
				return nil, err
			}
			rows = append(rows, r)
		}
	}
	return rows, nil
}

// afterBackup is how long sends are still measured, because SQLite then copies the log that has grown meanwhile.
const afterBackup = time.Second

func measureBackup(ctx context.Context, f *backupFixture, rate int) (r backupRow, err error) {
	with, err := f.sendDuring(ctx, rate, func() (err error) {
		r, err = f.backUp(ctx)
		<-time.After(afterBackup)
		return err
	})
	if err != nil {
		return r, err
	}
	without, err := f.sendDuring(ctx, rate, func() error {
		<-time.After(time.Duration(r.Seconds*float64(time.Second)) + afterBackup)
		return nil
	})
	if err != nil {
		return r, err
	}
	r.With = with
	r.Without = without
	return r, nil
}

func backupTable(w io.Writer, rows []backupRow) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "MB\tseconds\tpeak memory, MB\tslowest send, ms\twithout a backup\tslowest recorded send, ms\twithout a backup\t")
	for _, r := range rows {
		fmt.Fprintf(t, "%d\t%.1f\t%.0f\t%.0f\t%.0f\t%.0f\t%.0f\t\n", r.Megabytes, r.Seconds, r.PeakMegabytes,
			r.With.PlainMS, r.Without.PlainMS, r.With.RecordedMS, r.Without.RecordedMS)
	}
	return t.Flush()
}
