package main

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// scene is an instance with a job store and a separate broker, for one run of one command.
type scene struct {
	*testing.T
	app      *instance.App
	queues   *instance.Queues
	endpoint *instance.Endpoint
	vhost    string       // only on RabbitMQ
	stall    sync.RWMutex // while it is locked, the proxy holds back requests that change something
	noted    string       // what the preparation of a change has noted for its check
}

func newScene(t *testing.T, rabbitMQ bool) *scene {
	s := &scene{T: t, endpoint: instance.NewEndpoint(t)}
	var url string
	if rabbitMQ {
		s.vhost, url = testenv.SharedNode(t).VirtualHost(t)
		s.queues = instance.Dial(t, url)
	} else {
		s.queues = instance.Dial(t, instance.StartBroker(t).URL)
		url = s.proxiedURL(s.relayUnlessStalled)
	}
	s.app = instance.Start(t, instance.Setup{
		URL:   url,
		Top:   "store: {url: 'sqlite:jobs.db'}\nthrottles: {api: {rate: 1/h}}\nschedules: {tick: {cron: '0 0 29 2 *', task: hook, queue: work}}",
		Pools: "work: {store: true, workers: 1, timeout: 10m, retry: {delay: memory}, tasks: {hook: {http: {url: " + s.endpoint.URL + "}}}}\n",
	})
	s.app.Says("leading the fleet")
	return s
}

func (s *scene) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// start starts a command in the instance's directory.
func (s *scene) start(line string) *instance.Process { return s.startWith(nil, nil, line) }

func (s *scene) startWith(env []string, stdin io.Reader, line string) *instance.Process {
	const editor = "sed -i s/before/after/"
	env = append([]string{"HOME=" + s.app.Dir, "XDG_CACHE_HOME=" + s.app.Dir, "VISUAL=" + editor}, env...)
	return instance.Spawn(s, s.app.Dir, env, stdin, strings.Fields(line)...)
}

func outputOf(p *instance.Process) string { return p.Stdout.String() + p.Stderr.String() }

// do runs commands that must succeed.
func (s *scene) do(lines ...string) {
	s.Helper()
	for _, line := range lines {
		if p := s.start(line); p.Wait() != 0 {
			s.Fatalf("%s: %s", line, outputOf(p))
		}
	}
}

func (s *scene) prints(line, text string) bool {
	p := s.start(line)
	p.Wait()
	return strings.Contains(outputOf(p), text)
}

// proxiedURL returns the URL of a new proxy to the scene's broker.
func (s *scene) proxiedURL(relay func(client, server net.Conn)) string {
	_, rest, _ := strings.Cut(s.queues.URL, "@")
	upstream, _, _ := strings.Cut(rest, "/")
	return strings.Replace(s.queues.URL, upstream, s.proxy("tcp", "127.0.0.1:0", upstream, relay), 1)
}

// proxy starts a proxy and returns its address. It closes both connections when relay returns.
func (s *scene) proxy(network, address, upstream string, relay func(client, server net.Conn)) string {
	ctx := s.Context()
	l, err := new(net.ListenConfig).Listen(ctx, network, address)
	s.check(err)
	s.Cleanup(func() { _ = l.Close() })
	serve := func(client net.Conn) {
		defer client.Close()
		server, err := new(net.Dialer).DialContext(ctx, network, upstream)
		if err != nil {
			return
		}
		defer server.Close()
		relay(client, server)
	}
	// Goroutines: one ends with the listener, and two with each connection.
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go serve(client)
		}
	}()
	return l.Addr().String()
}

func (s *scene) relayUnlessStalled(client, server net.Conn) {
	go func() {
		_, _ = io.Copy(client, server)
		_ = client.Close()
	}()
	_, _ = io.Copy(stalledWriter{server, &s.stall}, client)
}

type stalledWriter struct {
	to    io.Writer
	stall *sync.RWMutex
}

func (w stalledWriter) Write(b []byte) (int, error) {
	// The AMQP ids of basic.publish, basic.ack, queue.purge and queue.delete, and an argument of queue.declare.
	changing := [][]byte{{0, 60, 0, 40}, {0, 60, 0, 80}, {0, 50, 0, 30}, {0, 50, 0, 40}, []byte("quorum")}
	if slices.ContainsFunc(changing, func(method []byte) bool { return bytes.Contains(b, method) }) {
		w.stall.RLock()
		defer w.stall.RUnlock()
	}
	return w.to.Write(b)
}

// Each of the following methods begins a fault, and returns the function that ends it.

func (s *scene) freezeInstance() (end func()) {
	s.check(testenv.Freeze(s.app.Cmd.Process))
	return func() { _ = testenv.Thaw(s.app.Cmd.Process) }
}

func (s *scene) lockStore() (end func()) {
	db, err := database.Open("sqlite:"+filepath.Join(s.app.Dir, "jobs.db"), database.Options{})
	s.check(err)
	tx, err := db.BeginTx(s.Context(), nil) // it takes the write lock
	s.check(err)
	return func() {
		_ = tx.Rollback()
		_ = db.Close()
	}
}

func (s *scene) stallBroker() (end func()) {
	s.stall.Lock()
	return s.stall.Unlock
}

// slowQueues delays the replies of the scene's quorum queues, so that RabbitMQ reports them as empty.
func (s *scene) slowQueues() (end func()) {
	node := testenv.SharedNode(s)
	_, err := node.Eval(s.Context(), fmt.Sprintf(`
		Queues = [P || Q <- rabbit_amqqueue:list(<<%[1]q>>), {_, _} = P <- [amqqueue:get_pid(Q)],
			binary:match(element(4, amqqueue:get_name(Q)), <<"work">>) =/= nomatch],
		[_, _] = Queues,
		register('%[1]s', spawn(fun Loop() ->
			[catch sys:suspend(P) || P <- Queues], timer:sleep(600), [catch sys:resume(P) || P <- Queues],
			receive stop -> ok after 0 -> Loop() end
		end)).`, s.vhost))
	s.check(err)
	return func() { _, _ = node.Eval(s.Context(), fmt.Sprintf(`'%s' ! stop.`, s.vhost)) }
}
