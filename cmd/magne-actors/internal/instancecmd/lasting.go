package instancecmd

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/exit"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/units"
)

// lasting is the flags of an order that the fleet keeps: until when, and why.
type lasting struct {
	cmd           *cobra.Command
	wanted        bool // --keep, where there is a choice
	length        time.Duration
	until, reason string
}

func lastingFlags() []string { return []string{"for", "until", "reason"} }

// addLasting adds --for, of which 0 is no end, and --until.
func addLasting(cmd *cobra.Command, usage string, usual time.Duration) *lasting {
	f := &lasting{cmd: cmd}
	f.length = usual
	cmd.Flags().Var((*period)(&f.length), "for", usage)
	cmd.Flags().StringVar(&f.until, "until", "", "the same as a `time`: 18:00 by the clock of this machine, or 2027-01-31T18:00:00Z")
	term.Exclusive(cmd, "for", "until")
	return f
}

// period is a duration flag that also takes days and weeks.
type period time.Duration

func (*period) Type() string { return "duration" }

// String returns "0" for zero, so that the help shows no default.
func (p *period) String() string {
	if *p == 0 {
		return "0"
	}
	return time.Duration(*p).String()
}

func (p *period) Set(text string) error {
	d, ok := units.ParseDuration(text)
	if !ok {
		return fmt.Errorf("write it like %s", cmp.Or(units.SuggestDuration(text), "90s, 30m, 2h or 7d"))
	}
	*p = period(d)
	return nil
}

// withReason adds --reason.
func (f *lasting) withReason() *lasting {
	f.cmd.Flags().StringVar(&f.reason, "reason", "", "`text` for whoever asks why")
	return f
}

// command is one that lasts as the flags say.
func (f *lasting) command(op, on string, now time.Time) (c fleet.Command, err error) {
	c = fleet.Command{Op: op, On: on, Reason: f.reason}
	switch {
	case f.until != "":
		if c.Until, err = moment(f.until, now); err != nil {
			return c, exit.UsageError(fmt.Errorf("--until %s: %w", display.Printable(f.until), err), "write a time to come, as 18:00 or 2027-01-31T18:00:00Z, or --for 2h")
		}
	case f.length >= time.Second:
		c.Until = now.Add(f.length).Round(time.Second)
	case f.cmd.Flags().Changed("for"):
		return c, exit.UsageError(fmt.Errorf("--for %v is less than a second", f.length), "write it like 90s, 30m or 2h")
	}
	if f.reason != "" {
		err = fits(f.reason)
	}
	return c, err
}

// moment takes a time of the day for the next one that the clock shows.
func moment(text string, now time.Time) (time.Time, error) {
	if clock, err := time.Parse("15:04", text); err == nil {
		at := time.Date(now.Year(), now.Month(), now.Day(), clock.Hour(), clock.Minute(), 0, 0, now.Location())
		if !at.After(now) {
			at = at.AddDate(0, 0, 1)
		}
		return at, nil
	}
	switch at, err := time.Parse(time.RFC3339, text); {
	case err != nil:
		return at, errors.New("that is no time")
	case !at.After(now):
		return at, errors.New("that is over")
	default:
		return at, nil
	}
}
