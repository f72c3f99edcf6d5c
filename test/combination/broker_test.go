package combination

import (
	"flag"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// The faults of the broker. On RabbitMQ, a scenario with one of them has a node to itself.
const (
	restartBroker = "broker restart"
	killBroker    = "kill -9 of the broker"
	alarm         = "memory alarm"
	ackTimeout    = "consumer timeout"
	dramatiq      = "Dramatiq"
)

func brokerFaults() []feature {
	// A restart ends the test's consumer of replies, which are not persistent.
	noRestart := []string{brokerInside, "calls", "jobs that send themselves"}
	return []feature{
		{name: restartBroker, percent: 50, needs: faults, excludes: noRestart, apply: func(g *generator) { g.interruptBroker(restartBroker) }},
		{name: killBroker, percent: 40, needs: faults, excludes: noRestart, apply: func(g *generator) { g.interruptBroker(killBroker) }},
		{name: alarm, percent: 15, needs: faults, excludes: []string{brokerInside, "broker process", "rate limit", "running limit", "fair", timeouts}, apply: func(g *generator) {
			jobs := g.plain(20, 0)
			g.step(func(d *driver) { d.raiseAlarm(jobs) })
		}},
	}
}

// interruptBroker adds a step in which jobs end while the broker is down. One of them fails once, and
// one sends a child job.
func (g *generator) interruptBroker(fault string) {
	parent, flaky := g.job(0, "wait"), g.job(500, "fail", "ok")
	parent.Children = []*job{g.descendant(parent, parent.Key+"/1")}
	g.step(func(d *driver) {
		d.publish(flaky, parent)
		d.waitFor(func() bool { return d.started(parent) })
		d.during(fault, func() {
			d.client.replies = nil // its connection ends with the broker
			d.stopBroker(fault == killBroker)
			d.release(parent)
			d.waitFor(func() bool { return d.ended(parent) })
			d.startBrokerAgain()
			d.client = newClient(d.t, d.url, d.queue, d.settings.language)
			for _, m := range d.members {
				m.UntilNode("broker", "is connected again", func(n *supervisor.Node) bool { return n.State == "connected" })
			}
		})
		if d.throttle != (throttle{}) {
			d.notBefore = now().add(throttleReset)
		} else if d.has(rabbitMQ) && fault == killBroker {
			d.notBefore = now().add(delaysResume)
		}
	})
}

func (c *cluster) startBrokerProcess() {
	data, listen := filepath.Join(c.brokerDir, "data"), c.brokerAddress().Host
	cmd := instance.Prepare(c.brokerDir, c.program, "broker", "--dir", data, "--listen", listen)
	if c.has(ackTimeout) {
		cmd.Env = append(cmd.Env, "MAGNE_BROKER_EMBEDDED_CONSUMER_TIMEOUT=2s")
	}
	c.broker = instance.Follow(c.t, cmd)
	c.broker.Says("control socket open")
}

func (c *cluster) startNode() {
	c.node = testenv.Private(c.t, testenv.Options{})
	c.url = c.node.URL
	if !c.has(ackTimeout) {
		return
	}
	const short = "application:set_env(rabbit, channel_tick_interval, 500), application:set_env(rabbit, consumer_timeout, 2000)"
	if _, err := c.node.Eval(c.t.Context(), short); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) brokerLog() string {
	if c.node == nil {
		return c.broker.Stderr.String()
	}
	log, err := c.node.Log()
	if err != nil {
		c.t.Fatal(err)
	}
	return log
}

func (c *cluster) stopBroker(kill bool) {
	switch {
	case c.node != nil && kill:
		instance.KillNode(c.t, c.node)
	case c.node != nil:
		if _, err := c.node.Eval(c.t.Context(), "rabbit:stop()"); err != nil {
			c.t.Fatal(err)
		}
	case kill:
		c.broker.Kill()
	default:
		c.broker.Stop()
	}
}

func (c *cluster) startBrokerAgain() {
	if c.node == nil {
		c.startBrokerProcess()
		return
	}
	instance.RestartNode(c.t, c.node)
}

// raiseAlarm starts jobs during a memory alarm. Other jobs may fill the pool with their retries, so the
// step does not require these to end before the alarm does.
func (d *driver) raiseAlarm(jobs []*job) {
	d.during(alarm, func() {
		d.publish(jobs...)
		instance.Alarm(d.t, d.node, true)
		d.waitFor(func() bool { return !slices.ContainsFunc(jobs, func(j *job) bool { return !d.ended(j) }) })
		instance.Alarm(d.t, d.node, false)
	})
}

// outlastTimeout keeps a job running until the broker has taken it back four times.
func (d *driver) outlastTimeout(long *job) {
	d.during(ackTimeout, func() {
		d.publish(long)
		testenv.Eventually(d.t, "four consumer timeouts", func() bool {
			return strings.Count(d.brokerLog(), "delivery acknowledgement on channel") >= 4
		})
		d.release(long)
	})
}

// TestConsumerTimeout has a job that outlasts the timeout. It may run once on each instance.
func TestConsumerTimeout(t *testing.T) {
	testenv.Integration(t)
	monitor := &loadMonitor{}
	go monitor.run(t.Context())
	for i, features := range [][]string{{"one instance"}, {"three instances"}, {"one instance", classic}, {"three instances", classic}} {
		t.Run(strings.Join(features, ", "), func(t *testing.T) {
			if i > 0 {
				testenv.Extended(t)
			}
			t.Parallel()
			s := generateWith(1, append(features, "broker process", python, ackTimeout)...)
			report(t, check(s, newDriver(newCluster(t, s, nil), monitor).play()))
		})
	}
}

var rabbitFaults = flag.Bool("rabbitmq-faults", false, "run TestFaultsOfRabbitMQ")

// TestFaultsOfRabbitMQ boots a node for each case, so it is part of `make check-release`.
func TestFaultsOfRabbitMQ(t *testing.T) {
	if !*rabbitFaults {
		t.Skip("`make rabbitmq-faults` runs it")
	}
	monitor := &loadMonitor{}
	go monitor.run(t.Context())
	for _, fault := range []string{ackTimeout, killBroker, alarm} {
		for _, features := range [][]string{{"one instance"}, {"three instances"}, {"one instance", classic}, {"three instances", classic}} {
			t.Run(fault+", "+strings.Join(features, ", "), func(t *testing.T) {
				t.Parallel()
				s := generateWith(1, append(features, rabbitMQ, python, "retries", fault)...)
				report(t, check(s, newDriver(newCluster(t, s, nil), monitor).play()))
			})
		}
	}
}

// TestBrokerRestartUnderFrameworks covers the workers that publish on a connection of their own.
func TestBrokerRestartUnderFrameworks(t *testing.T) {
	testenv.Extended(t)
	monitor := &loadMonitor{}
	go monitor.run(t.Context())
	for _, framework := range []string{celery, dramatiq} {
		for _, broker := range []string{rabbitMQ, "broker process"} {
			t.Run(framework+" on "+broker, func(t *testing.T) {
				if framework == dramatiq && exec.Command(debianPython, "-c", "import dramatiq, pika").Run() != nil {
					t.Skipf("%s cannot import dramatiq; PYTHONPATH can name a copy", debianPython)
				}
				t.Parallel()
				s := generateWith(1, broker, framework, "retries", restartBroker)
				report(t, check(s, newDriver(newCluster(t, s, nil), monitor).play()))
			})
		}
	}
}

// TestOrder has one worker and no fault, so its jobs must finish in the order in which they were sent.
func TestOrder(t *testing.T) {
	testenv.Integration(t)
	monitor, hosts := &loadMonitor{}, &virtualHosts{}
	go monitor.run(t.Context())
	for _, broker := range []string{rabbitMQ, "broker process"} {
		for queue, arguments := range map[string]string{"quorum": "", "classic": classic} {
			t.Run(queue+" queue on "+broker, func(t *testing.T) {
				if broker == rabbitMQ {
					testenv.Extended(t)
				}
				t.Parallel()
				s := generateWith(1, broker, python, "one worker", arguments, inOrder, "reload that restarts the pool", "pause", "graceful restart")
				report(t, check(s, newDriver(newCluster(t, s, hosts), monitor).play()))
			})
		}
	}
}
