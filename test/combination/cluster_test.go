package combination

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/Shopify/toxiproxy/v2"
	"github.com/rs/zerolog"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

const (
	pool         = "work"
	debianPython = "/usr/bin/python3" // the one that Debian's python3-celery is for
)

// settings are the parts of the configuration that steps change.
type settings struct {
	language   string
	workers    int
	release    int // a variable of the worker processes
	maxSnoozes int
}

// member is one instance of the program.
type member struct {
	*instance.App
	url   string           // by which it reaches the broker
	proxy *toxiproxy.Proxy // nil if the scenario cuts no connection
}

// cluster is the broker and the instances of one scenario.
type cluster struct {
	*scenario
	t            *testing.T
	program, sdk string
	dir          string // has the journal and the workers' marker files
	url, queue   string
	settings     settings
	members      []*member
	processes    []*instance.Process // of the members, including earlier ones
	node         *testenv.Node       // a RabbitMQ node of its own, or nil
	broker       *instance.Process   // the embedded broker, if it has its own process
	brokerDir    string
	databases
}

// newCluster starts the broker and the instances, and blocks until all of them consume.
func newCluster(t *testing.T, s *scenario, hosts *virtualHosts) *cluster {
	t.Helper()
	c := &cluster{
		scenario: s, t: t, dir: t.ArtifactDir(), queue: fmt.Sprintf("work-%d-%d", s.seed, now()),
		program: os.Getenv("MAGNE_COMBINATION_PROGRAM"), sdk: cmp.Or(os.Getenv("MAGNE_COMBINATION_SDK"), testenv.File(t, "sdk")),
		settings: settings{language: python, workers: s.workers, maxSnoozes: 100},
	}
	if c.program == "" {
		c.program = instance.Program(t)
	}
	c.chooseLanguage()
	c.createFile("journal")
	c.createFile("steps")
	c.startBroker(hosts)
	c.startDatabases()
	for i := range s.instances {
		c.addMember()
		c.writeConfig(i)
	}
	if s.has(rabbitMQ) { // declaring the delay queues takes seconds, in which workers would be idle
		c.mustRun(0, "topology", "apply", "--delays", "--timeout", testenv.CommandTimeout.String())
	}
	for i := range c.members {
		c.start(i)
	}
	for _, m := range c.members {
		m.Healthy()
	}
	return c
}

func (c *cluster) chooseLanguage() {
	switch {
	case c.has(celery):
		c.settings.language = celery
		if out, err := exec.Command(debianPython, "-c", "import importlib.util as u; assert u.find_spec('celery')").CombinedOutput(); err != nil {
			testenv.Missing(c.t, "%s cannot import celery: %v %s", debianPython, err, out)
		}
	case c.has(dramatiq):
		c.settings.language = dramatiq
	case c.has(node):
		c.settings.language = node
	case c.has(asyncPython):
		c.createFile("async")
	}
}

func (c *cluster) createFile(name string) {
	if err := os.WriteFile(filepath.Join(c.dir, name), nil, 0o600); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) startBroker(hosts *virtualHosts) {
	if c.has(rabbitMQ) && slices.ContainsFunc([]string{restartBroker, killBroker, alarm, ackTimeout}, c.has) {
		c.startNode()
		return
	}
	if c.has(rabbitMQ) {
		c.url = hosts.take(c.t, c.queue)
		return
	}
	listen := instance.FreeAddress(c.t)
	c.url = "amqp://guest:guest@" + listen + "/"
	if !c.has(brokerInside) {
		c.brokerDir = instance.Setup{}.Write(c.t).Dir // its path is short enough for a socket
		c.startBrokerProcess()
	}
}

func (c *cluster) addMember() {
	m := &member{App: instance.Setup{URL: c.url}.Write(c.t), url: c.url}
	c.members = append(c.members, m)
	if !c.has(cutConnection) {
		return
	}
	u := c.brokerAddress()
	m.proxy = toxiproxy.NewProxy(toxiproxy.NewServer(toxiproxy.NewMetricsContainer(nil), zerolog.Nop()), "broker", instance.FreeAddress(c.t), u.Host)
	if err := m.proxy.Start(); err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(m.proxy.Stop)
	u.Host = m.proxy.Listen
	m.url = u.String()
}

func (c *cluster) brokerAddress() *url.URL {
	u, err := url.Parse(c.url)
	if err != nil {
		c.t.Fatal(err)
	}
	return u
}

func (c *cluster) writeConfig(i int) {
	m := c.members[i]
	broker := fmt.Sprintf("url: %q", m.url)
	if c.has(brokerInside) {
		broker = fmt.Sprintf("embedded: {listen: %q, dir: %q}", c.brokerAddress().Host, m.Data())
	}
	lines := []string{
		"version: 1",
		fmt.Sprintf("broker: {%s, reconnect: {initial: 50ms, max: 500ms}}", broker),
		fmt.Sprintf("control: {socket: %q}", m.Socket),
		"supervision: {defaults: {backoff: {initial: 10ms, max: 100ms}}}",
	}
	if c.fleet {
		lines = append(lines, "fleet: {}")
	}
	lines = append(lines, c.databaseConfig()...)
	poolLines := append(c.poolConfig(i), c.pool...)
	if c.throttle != (throttle{}) {
		lines, poolLines = append(lines, "throttles: {limit: {"+c.throttle.yaml()+"}}"), append(poolLines, "throttle: limit")
	}
	text := fmt.Sprintf("%s\npools:\n  %s:\n    %s\n", strings.Join(lines, "\n"), pool, strings.Join(poolLines, "\n    "))
	if c.has(dramatiq) {
		text += fmt.Sprintf("  delayed: {queue: %s.DQ, codec: dramatiq, watermarks: {high: 100}}\n", c.queue)
	}
	if err := os.WriteFile(m.Config, []byte(text+c.goPoolConfig()), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

func (t throttle) yaml() string {
	var keys []string
	if t.rate > 0 {
		keys = append(keys, fmt.Sprintf("rate: %d/s, burst: %d", t.rate, t.burst))
	}
	if t.running > 0 {
		keys = append(keys, fmt.Sprintf("running: %d", t.running))
	}
	if t.perTenant {
		keys = append(keys, `per: "header:tenant"`)
	}
	return strings.Join(keys, ", ")
}

const celeryOnQuorum = "Celery on a quorum queue"

func (c *cluster) poolConfig(i int) []string {
	testdata := testenv.File(c.t, "test/combination/testdata")
	env := map[string]string{
		"SCENARIO_DIR": c.dir, "INSTANCE": strconv.Itoa(i), "CONCURRENCY": strconv.Itoa(c.concurrency), "RELEASE": strconv.Itoa(c.settings.release),
		"SDK": c.sdk, "PYTHONDONTWRITEBYTECODE": "1",
	}
	lines := []string{
		"queue: " + c.queue, "mode: process", "intensity: 1000", "start_timeout: 1m",
		fmt.Sprintf("workers: %d", c.settings.workers), fmt.Sprintf("concurrency: %d", c.concurrency), fmt.Sprintf("max_lost: %d", maxLost),
		fmt.Sprintf("retry: {max_attempts: %d, initial: 20ms, max: 100ms, max_snoozes: %d}", maxAttempts, c.settings.maxSnoozes),
	}
	command := []string{testenv.Program(c.t, debianPython)}
	worker := "worker"
	if c.has(durable) {
		worker = "durable"
	}
	switch c.settings.language {
	case celery:
		command = append(command, "-m", "magne_actors.celery", "worker", "-A", "celery_app")
		if c.has(threads) {
			command = append(command, "-P", "threads")
		}
		lines = append(lines, "codec: celery", "app: celery_app")
		if !c.has(celeryOnQuorum) { // the application has no_declare, so the pool declares only a queue that has arguments
			lines = append(lines, "queue_arguments: {x-queue-type: classic}")
		}
		env["BROKER"], env["QUEUE"], env["MAX_ATTEMPTS"] = c.url, c.queue, strconv.Itoa(maxAttempts)
	case dramatiq:
		command = append(command, "-m", "magne_actors.dramatiq", "worker", "dramatiq_app", "-t", strconv.Itoa(c.concurrency))
		lines = append(lines, "codec: dramatiq", "app: dramatiq_app")
		env["BROKER"], env["QUEUE"], env["MAX_ATTEMPTS"], env["PYTHONPATH"] = c.url, c.queue, strconv.Itoa(maxAttempts), os.Getenv("PYTHONPATH")
	case node:
		command = []string{testenv.Program(c.t, "node"), worker + ".js"}
	default:
		command, env["PYTHONPATH"] = append(command, "-S", worker+".py"), filepath.Join(c.sdk, "python")
	}
	if c.has(goWorker) {
		self, err := os.Executable()
		if err != nil {
			c.t.Fatal(err)
		}
		command = []string{self}
	}
	return append(lines, "process: "+string(marshal(object{"command": command, "cwd": testdata, "env": env})))
}

// start starts instance i and does not wait for it. Its log is appended to a file in c.dir
// when the test ends.
func (c *cluster) start(i int) {
	m := c.members[i]
	cmd := instance.Prepare(m.Dir, c.program, "run", "-c", m.Config)
	cmd.Env = append(cmd.Env, "XDG_CACHE_HOME="+m.Dir, "GORACE=atexit_sleep_ms=0")
	p := instance.Follow(c.t, cmd)
	m.Process = p
	c.processes = append(c.processes, p)
	c.t.Cleanup(func() {
		name := filepath.Join(c.dir, fmt.Sprintf("instance-%d-%d.log", i, cmd.Process.Pid))
		if err := os.WriteFile(name, []byte(p.Stderr.String()), 0o600); err != nil {
			c.t.Error(err)
		}
	})
}

// run runs a command of the program with the configuration of instance i.
func (c *cluster) run(i int, args ...string) error {
	m := c.members[i]
	ctx, cancel := context.WithTimeout(c.t.Context(), testenv.CommandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, c.program, append(args, "-c", m.Config)...)
	cmd.Dir, cmd.Env = m.Dir, instance.Environment("XDG_CACHE_HOME="+m.Dir, "GORACE=atexit_sleep_ms=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("magne-actors %s on instance %d: %w\n%s", strings.Join(args, " "), i, err, out)
	}
	return nil
}

func (c *cluster) mustRun(i int, args ...string) {
	c.t.Helper()
	if err := c.run(i, args...); err != nil {
		c.t.Fatal(err)
	}
}

// runOnEach runs a command on one instance after the other.
func (c *cluster) runOnEach(args ...string) {
	c.t.Helper()
	for i := range c.members {
		c.mustRun(i, args...)
	}
}

// virtualHosts gives each scenario on RabbitMQ a virtual host to itself, because all
// instances of a virtual host form one fleet. Later scenarios reuse the hosts, which saves
// declaring the delay queues again.
type virtualHosts struct {
	mu      sync.Mutex
	free    []string
	created int
}

// take returns the URL of a virtual host that is reserved until the test ends. Then the
// scenario's queues are deleted.
func (v *virtualHosts) take(t *testing.T, queue string) string {
	t.Helper()
	rabbit := testenv.SharedNode(t)
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.free) == 0 {
		v.created++
		name := fmt.Sprintf("combination-%d-%d", now(), v.created)
		for _, args := range [][]string{{"add_vhost", name}, {"set_permissions", "-p", name, "guest", ".*", ".*", ".*"}} {
			if _, err := rabbit.Ctl(t.Context(), args...); err != nil {
				t.Fatal(err)
			}
		}
		v.free = append(v.free, strings.TrimSuffix(rabbit.URL, "/")+"/"+name)
	}
	url := v.free[0]
	v.free = v.free[1:]
	t.Cleanup(func() {
		queues := instance.Queues{T: t, URL: url}
		for _, name := range []string{queue, queue + ".replies", "magne.v1.leader", requestQueue} {
			queues.Remove(name)
		}
		v.mu.Lock()
		defer v.mu.Unlock()
		v.free = append(v.free, url)
	})
	return url
}
