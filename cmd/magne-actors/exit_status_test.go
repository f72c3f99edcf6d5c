package main

import (
	"flag"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

var faultLasts = flag.Duration("fault-lasts", fleet.Patience+3*time.Second, "how long a fault lasts at most; 70s also outlasts the waits on the control socket")

var (
	saysWhetherToRepeat = regexp.MustCompile(`\bagain\b|\brepeat`)
	admitsAnEffect      = regexp.MustCompile(`may (still|have|now exist)|told to stop|still queued or running|\b(replayed|dropped|moved|cancelled|rescheduled|imported) [1-9]|[1-9] messages? gone`)
)

func (c change) command(root *cobra.Command) *cobra.Command {
	cmd, _, _ := root.Find(strings.Fields(c.line))
	return cmd
}

func TestEachCommandThatChangesSomethingIsTestedUnderFaults(t *testing.T) {
	root := newRoot(&term.Env{})
	each(root, func(cmd *cobra.Command) {
		name := strings.TrimPrefix(cmd.CommandPath(), root.Name()+" ")
		tested := slices.ContainsFunc(changes, func(c change) bool { return c.command(root) == cmd })
		if cmd != root && tested == slices.Contains(withoutChanges, name) {
			t.Errorf("%s must be either in changes or in withoutChanges", name)
		}
	})
}

// fault is a condition under which the changes are run.
type fault struct {
	name     string
	begin    func(*scene) (end func())
	flags    string // for the commands with --timeout, whose default outlasts the fault
	only     string // a pattern for the command lines
	inCI     string // a pattern for those that depend on this fault most; the others are extended tests
	rabbitMQ bool
}

var faults = []fault{
	{
		name: "frozen instance", begin: (*scene).freezeInstance,
		inCI: "^(pause|resume|scale|limit|reload|stop|restart|worker|cancel|throttle|schedule)",
	},
	{
		name: "locked store", begin: (*scene).lockStore,
		inCI: "^(job|migrate|queue (purge|delete)|delayed|dlq replay|schedule delete)",
	},
	{
		name: "slow broker", begin: (*scene).stallBroker, flags: " --timeout 4s",
		inCI: "^(publish|spool|topology|queue declare|dlq (drop|edit|export|import))",
	},
	{
		name: "slow quorum queue", begin: (*scene).slowQueues, only: "^queue purge|^dlq (replay|drop|export)", rabbitMQ: true,
		inCI: "^(queue purge|dlq replay)",
	},
}

func (f fault) runsInCI(c change) bool { return regexp.MustCompile(f.inCI).MatchString(c.line) }

func TestCIRunsEachChangeUnderAFault(t *testing.T) {
	for _, c := range changes {
		if !slices.ContainsFunc(faults, func(f fault) bool { return f.runsInCI(c) }) {
			t.Errorf("%q matches the pattern inCI of no fault", c.line)
		}
	}
}

func TestExitStatusMatchesWhatHappened(t *testing.T) {
	testenv.Slow(t)
	root := newRoot(&term.Env{})
	var cases sync.WaitGroup
	defer cases.Wait()
	preparing := make(chan struct{}, 2) // only the preparations are limited, because the cases then mostly wait
	for _, f := range faults {
		for _, c := range changes {
			line := c.line
			if c.command(root).Flag("timeout") != nil {
				line += f.flags
			}
			if regexp.MustCompile(f.only).MatchString(line) {
				preparing <- struct{}{}
				cases.Go(func() {
					prepared := sync.OnceFunc(func() { <-preparing })
					defer prepared()
					t.Run(f.name+"/"+c.line, func(t *testing.T) {
						if !f.runsInCI(c) {
							testenv.Extended(t)
						}
						s := newScene(t, f.rabbitMQ)
						c.prepare(s)
						prepared()
						s.try(c, f, line)
					})
				})
			}
		}
	}
}

// try runs a command line under a fault. Any exit status is right if it agrees with the output and the effect.
func (s *scene) try(c change, f fault, line string) {
	if c.done(s) {
		s.Fatal("the check holds before the command has run")
	}
	end := sync.OnceFunc(f.begin(s))
	defer end()
	defer time.AfterFunc(*faultLasts, end).Stop()
	p := s.start(line)
	code := p.WaitUpTo(*faultLasts + testenv.Timeout)
	end()
	output := outputOf(p)
	s.Logf("exit status %d:\n%s", code, output)
	if code == 0 {
		s.await("all of the request is done, as status 0 says", c.done)
		return
	}
	connected := !strings.Contains(output, "is the broker running") // on a busy machine, the login can use up --timeout
	if code != 0 && connected && !saysWhetherToRepeat.MatchString(output) {
		s.Error("the output does not say whether to repeat the command")
	}
	s.app.Until("the instance has recovered", func(_ *supervisor.Node, code int) bool { return code == 0 })
	s.await("the instance leads the fleet", prints("schedule list", "tick"))
	if !c.done(s) {
		again := s.start(c.line)
		s.Logf("the second run: exit status %d:\n%s", again.Wait(), outputOf(again))
		s.await("the second run has finished the request", c.done)
	} else if !admitsAnEffect.MatchString(output) {
		s.Error("the command has taken effect, and its output does not say that it may")
	}
}

func (s *scene) await(what string, holds func(*scene) bool) {
	s.Helper()
	testenv.Eventually(s, what, func() bool {
		if holds(s) {
			return true
		}
		<-time.After(500 * time.Millisecond) // a check may start a process
		return false
	})
}
