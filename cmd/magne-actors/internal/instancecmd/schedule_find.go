package instancecmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/agext/levenshtein"
	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// This file finds the schedule that a command names, in the fleet's state or in the job store.

func addStoredFlag(cmd *cobra.Command) *bool {
	return cmd.Flags().Bool("stored", false, "mean the schedule that an application has defined at run time, if the code has one of the same name")
}

func leaderStatus(ctx context.Context, c *fleet.Client) (fleet.LeaderStatus, error) {
	return askLeader[fleet.LeaderStatus](ctx, c, fleet.Command{Op: fleet.OpStatus}, "")
}

// foundSchedule is a schedule, and the way to change it.
type foundSchedule struct {
	*fleet.ScheduleStatus
	member   string // the instance that has found it in the job store, or ""
	starting bool   // see fleet.LeaderStatus
}

// scheduleOf finds a schedule. With onlyStored, it ignores those of the code and of magne.yaml.
func scheduleOf(ctx context.Context, c *fleet.Client, name string, onlyStored bool) (found foundSchedule, err error) {
	status, err := leaderStatus(ctx, c)
	if err != nil {
		return found, err
	}
	inCode := fleet.SchedulesNamed(status.Schedules, name)
	needsStore := onlyStored || len(inCode) == 0
	if !needsStore { // an outage of the store must not keep operators from pausing the other schedules
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, fleet.ShortPatience)
		defer cancel()
	}
	stored, member, err := c.StoredSchedule(ctx, status.Instances, name)
	switch {
	case err != nil && needsStore:
		return found, storeFailure(err)
	case stored == nil && onlyStored:
		return found, notStored(name, len(inCode) > 0)
	case stored == nil:
		found.starting = status.Starting
		found.ScheduleStatus, err = findSchedule(&status, name)
		return found, err
	case !needsStore && inCode[0].State != fleet.ScheduleOrphaned:
		return found, exit.UsageError(fmt.Errorf("both the job store and the instances have a schedule %s", display.Printable(name)),
			"add --stored for the one in the job store, or write %s", qualifiedNames(inCode))
	}
	return foundSchedule{ScheduleStatus: stored, member: member}, nil
}

func storeFailure(err error) error {
	return exit.Failed(exit.CodeTemporary, errors.New(display.Harmless(err.Error())), "`magne-actors status --all` shows the state of the job store")
}

func notStored(name string, isInCode bool) error {
	hint := schedulesHint
	if isInCode {
		hint = "it is defined in the code or in magne.yaml: change it there, or pause it"
	}
	return exit.UsageError(errors.New("the job store has no schedule "+display.Printable(name)), "%s", hint)
}

func notDefinedYet(name string) error {
	return exit.Failed(exit.CodeTemporary, fmt.Errorf("no instance has a schedule %s yet, but workers are still starting", display.Printable(name)),
		"try again when they have started; `magne-actors status --all` shows them")
}

func qualifiedNames(all []fleet.ScheduleStatus) string {
	var names []string
	for _, s := range all {
		names = append(names, display.Printable(s.QualifiedName()))
	}
	return strings.Join(names, " or ")
}

// findSchedule looks only in the fleet's state.
func findSchedule(status *fleet.LeaderStatus, name string) (*fleet.ScheduleStatus, error) {
	found := fleet.SchedulesNamed(status.Schedules, name)
	if len(found) == 1 {
		return &found[0], nil
	} else if len(found) > 1 {
		return nil, exit.UsageError(errors.New("several applications have a schedule "+display.Printable(name)), "write %s", qualifiedNames(found))
	}
	if status.Starting {
		return nil, notDefinedYet(name)
	}
	hint := schedulesHint
	for _, s := range status.Schedules {
		if levenshtein.Distance(s.Name, name, nil) <= 2 {
			hint = "did you mean " + display.Printable(s.Name) + "?"
		}
	}
	return nil, exit.UsageError(errors.New("no instance has a schedule "+display.Printable(name)), "%s", hint)
}

// askAbout sends a command about s to the leader or to the instance that has found it, and decodes the result.
func askAbout[R any](ctx context.Context, c *fleet.Client, s foundSchedule, cmd fleet.Command) (result R, err error) {
	cmd.On = s.Name
	if !s.Stored {
		return askLeader[R](ctx, c, cmd, schedulesHint)
	}
	a, err := c.One(ctx, s.member, cmd)
	if err != nil {
		return result, err
	}
	if a.NotFound {
		return result, notStored(s.Name, false)
	}
	return resultOf[R](a)
}
