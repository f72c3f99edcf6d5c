package main

import (
	"flag"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

var cutFirst = flag.Int("cut-first", 1, "how many of the first reading or declaring requests with the same name are cut, besides the last")

// reportedJobs finds the numbers of jobs that a command claims to have handled.
var reportedJobs = regexp.MustCompile(`(?m)^(\d+) (?:published|accepted into the spool)|^(?:replayed|dropped|exported|imported|cancelled|rescheduled) (\d+)|: (\d+) messages? gone`)

// TestExitStatusAfterALostConnection runs each command once to list its requests, and then once for each cut.
func TestExitStatusAfterALostConnection(t *testing.T) {
	testenv.Slow(t)
	var commands sync.WaitGroup
	defer commands.Wait()
	running := make(chan struct{}, 8) // more than there are CPUs, because some cases wait for a timeout
	for _, c := range interruptions {
		for _, name := range []string{"embedded", "RabbitMQ"} {
			running <- struct{}{}
			commands.Go(func() {
				defer func() { <-running }()
				t.Run(name+"/"+c.line, func(t *testing.T) {
					if c.inCI == "" {
						testenv.Extended(t)
					}
					newCutScene(t, name == "RabbitMQ").sweep(c)
				})
			})
		}
	}
}

// cutScene is a scene in which a command runs many times, each time through the proxies and with new jobs.
type cutScene struct {
	*scene
	env    []string // makes a command use the proxies
	cutter atomic.Pointer[cutter]
	client *publisher.Publisher

	run     int
	output  string // of the latest command
	arrived string // the ids and bodies of the messages that this run has taken from the pool's queue
}

func newCutScene(t *testing.T, rabbitMQ bool) *cutScene {
	s := &cutScene{scene: newScene(t, rabbitMQ)}
	through := func(next nextFunc) func(client, server net.Conn) {
		return func(client, server net.Conn) { s.cutter.Load().relay(client, server, next) }
	}
	s.env = []string{
		"MAGNE_BROKER_URL=" + s.proxiedURL(through(nextFrame)),
		"MAGNE_CONTROL_SOCKET=" + s.proxy("unix", s.path("proxy.sock"), s.app.Socket, through(nextHTTPRequest)),
	}
	var err error
	s.client, err = publisher.New(publisher.Options{Dialer: amqp.Dialer{URL: s.queues.URL}})
	s.check(err)
	s.Cleanup(func() { _ = s.client.Close(s.Context()) })
	s.do("pause work")
	return s
}

func (s *cutScene) path(name string) string { return filepath.Join(s.app.Dir, name) }

// id returns the id of a job of the current run. It is also the job's argument.
func (s *cutScene) id(i int) string { return fmt.Sprintf("run%d-%d", s.run, i) }

func (s *cutScene) sweep(c interruption) {
	if c.begin != nil {
		c.begin(s)
	}
	s.try(c, cut{}) // only the first run declares the delay queues
	cuts := s.try(c, cut{}).cuts(*cutFirst)
	if testenv.SkipsExtended() {
		inCI := regexp.MustCompile(c.inCI)
		cuts = slices.DeleteFunc(cuts, func(at cut) bool { return !inCI.MatchString(at.String()) })
	}
	if len(cuts) == 0 {
		s.Fatal("the command has made no request through the proxies")
	}
	parent := s.T
	for _, at := range cuts {
		parent.Run(at.String(), func(t *testing.T) {
			s.setTest(t)
			defer s.setTest(parent)
			if !s.try(c, at).hasCut() {
				t.Log("this run has made fewer requests")
			}
		})
	}
}

func (s *cutScene) setTest(t *testing.T) {
	s.T = t
	s.queues.T = t
}

// try runs a command with a cut. Any exit status is right if it agrees with the output and the effect.
func (s *cutScene) try(c interruption, at cut) *cutter {
	s.run++
	s.arrived = ""
	s.output = ""
	s.queues.Drain("work")
	if c.prepare != nil {
		c.prepare(s)
	}
	cutter, code := s.runThrough(c, at)
	output := s.output
	s.Logf("exit status %d:\n%s", code, output)
	expect := func(text string, holds func(done int) bool) {
		s.Helper()
		testenv.Eventually(s, text, func() (bool, any) {
			done := c.done(s)
			return holds(done), done
		})
	}
	if code == 0 {
		expect("all of the request is done, as status 0 says", func(done int) bool { return done == c.jobs })
		return cutter
	}
	if at == (cut{}) {
		s.Fatal("the command has failed without a cut")
	}
	if !saysWhetherToRepeat.MatchString(output) && !saysUnreachable.MatchString(output) {
		s.Error("the output does not say whether to repeat the command")
	}
	reported := sumOfReported(output)
	expect("the reported number of jobs is done, unless the output says that it may differ", func(done int) bool {
		return done == reported || done > reported && admitsMore.MatchString(output) || done < reported && admitsFewer.MatchString(output)
	})
	expect("repeating the command finishes the request", func(int) bool {
		s.runThrough(c, cut{})
		return c.done(s) == c.jobs
	})
	return cutter
}

var (
	saysUnreachable = regexp.MustCompile("is the broker running|is `magne-actors run` running")
	admitsMore      = regexp.MustCompile(`may (still|have|now exist)|outcome (is )?unknown|still queued or running`)
	admitsFewer     = regexp.MustCompile(`may still be in their old place|may still show the old time|outcome is unknown`)
)

func (s *cutScene) runThrough(c interruption, at cut) (_ *cutter, code int) {
	cutter := newCutter(at)
	s.cutter.Store(cutter)
	var input io.Reader
	if strings.Contains(c.line, "--from -") {
		input = &pacedLines{cutter: cutter, lines: s.argumentLines()}
	}
	p := s.startWith(s.env, input, strings.ReplaceAll(c.line, "ID", s.id(0)))
	code = p.Wait()
	s.output = outputOf(p)
	return cutter, code
}

func sumOfReported(output string) (sum int) {
	for _, groups := range reportedJobs.FindAllStringSubmatch(output, -1) {
		n, _ := strconv.Atoi(strings.Join(groups[1:], "")) // only one group has matched, and it has only digits
		sum += n
	}
	return sum
}
