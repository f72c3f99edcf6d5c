package testenv

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// Options configures a node. The zero value is valid.
type Options struct {
	// Version asks for a release series, such as "4" or "3.10". Default: the RabbitMQ
	// that MAGNE_TEST_RABBITMQ names, or else 4.2 if it is installed, or else any.
	Version string
	// Config is appended to the node's rabbitmq.conf.
	Config string
	// Management enables the plugin rabbitmq_management, which adds a few seconds to the boot.
	Management bool
	// Plugins are enabled from the start.
	Plugins []string
	// Boot is the timeout for booting. The default of 5 minutes allows for a heavily loaded machine.
	Boot time.Duration

	tempParent string // where to create the temporary directory; "" is the system's default
}

// Node is a private RabbitMQ node. Its methods are not safe for concurrent use.
type Node struct {
	URL  string // amqp URL with the user guest; the same after a Restart
	Dir  string // data, logs and configuration; Stop removes it
	Name string // Erlang node name

	Version Version // the RabbitMQ version that the node runs

	// Management is the address of the management API, with the user guest; empty
	// without Options.Management.
	Management string

	opts    Options
	install installation
	ports   ports
	run     *run         // nil while the node is down
	calls   atomic.Int64 // number of erl_call invocations, used to give each a unique name
}

type ports struct{ amqp, dist, epmd, management int }

// Start boots a node and waits until it accepts AMQP connections. If ctx ends or the boot fails, it
// cleans up and returns an error. Cancelling ctx after Start has returned does not stop the node.
func Start(ctx context.Context, o Options) (*Node, error) {
	o.Boot = cmp.Or(o.Boot, 5*time.Minute)
	install, err := findInstallation(o.Version)
	if err != nil {
		return nil, err
	}
	// Retry if the node dies while booting, for example because another program took one of its ports.
	const attempts = 3
	for attempt := 1; ; attempt++ {
		n, err := startOnce(ctx, o, install)
		if attempt == attempts || ctx.Err() != nil || !errors.Is(err, errDied) {
			return n, err
		}
		fmt.Fprintf(os.Stderr, "%v\ntestenv: starting another node on new ports\n", err)
	}
}

// startOnce boots a node in a new directory, so that it finds no files of an earlier attempt.
func startOnce(ctx context.Context, o Options, install installation) (*Node, error) {
	dir, err := os.MkdirTemp(o.tempParent, "magne-rabbitmq-")
	if err != nil {
		return nil, fmt.Errorf("testenv: %w", err)
	}
	n := &Node{Dir: dir, Version: install.version, opts: o, install: install}
	if err = n.configure(); err == nil {
		err = n.boot(ctx)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("testenv: start RabbitMQ: %w", err), n.Stop())
	}
	return n, nil
}

// configure chooses ports and writes the node's configuration.
func (n *Node) configure() error {
	var err error
	if n.ports, err = freePorts(); err != nil {
		return err
	}
	n.URL = fmt.Sprintf("amqp://guest:guest@127.0.0.1:%d/", n.ports.amqp)
	n.Name = fmt.Sprintf("magne-%d-%d@localhost", os.Getpid(), n.ports.amqp)
	plugins := slices.Clone(n.opts.Plugins)
	conf := ""
	if n.opts.Management {
		plugins = append(plugins, "rabbitmq_management")
		conf = fmt.Sprintf("management.tcp.ip = 127.0.0.1\nmanagement.tcp.port = %d\n", n.ports.management)
		n.Management = fmt.Sprintf("http://guest:guest@127.0.0.1:%d/", n.ports.management)
	}
	for name, text := range map[string]string{
		"rabbitmq.conf": fmt.Sprintf("listeners.tcp.1 = 127.0.0.1:%d\n", n.ports.amqp) +
			"disk_free_limit.absolute = 64MB\nlog.file.level = info\nlog.console = false\n" + conf + n.opts.Config + "\n",
		// At boot the dead-letter workers may start before the exchanges are recovered. They retry
		// after this timeout, whose default is 3 minutes.
		"advanced.config": "[{rabbit,[{dead_letter_worker_publisher_confirm_timeout,10000}]}].\n",
		"enabled_plugins": "[" + strings.Join(plugins, ",") + "].\n",
	} {
		if err := os.WriteFile(filepath.Join(n.Dir, name), []byte(text), 0o600); err != nil {
			return err
		}
	}
	return nil
}

func freePorts() (ports, error) {
	var p ports
	for _, port := range []*int{&p.amqp, &p.dist, &p.epmd, &p.management} {
		var err error
		if *port, err = FreePort(); err != nil {
			return p, err
		}
	}
	return p, nil
}

// env returns the complete environment of the node and of rabbitmqctl, so that no system-wide
// RabbitMQ settings apply.
func (n *Node) env() []string {
	in := func(name string) string { return filepath.Join(n.Dir, name) }
	return []string{
		"PATH=" + n.install.path(),
		"HOME=" + n.Dir, // Erlang keeps its cookie in HOME
		"LANG=C.UTF-8",
		"detached=1", // makes the start script exec the Erlang VM instead of supervising it
		"ERL_EPMD_PORT=" + strconv.Itoa(n.ports.epmd),
		"ERL_EPMD_ADDRESS=127.0.0.1",
		"ERL_AFLAGS=-start_epmd false", // an epmd started by Erlang could take our epmd's port and never exit
		"ERL_CRASH_DUMP=" + in("erl_crash.dump"),
		"RABBITMQ_CTL_ERL_ARGS=+sbwt none +sbwtdcpu none +sbwtdio none", // busy waiting slows rabbitmqctl on a busy machine
		"RABBITMQ_NODENAME=" + n.Name,
		"RABBITMQ_DIST_PORT=" + strconv.Itoa(n.ports.dist),
		"RABBITMQ_CONF_ENV_FILE=" + in("no-rabbitmq-env.conf"),
		"RABBITMQ_CONFIG_FILE=" + in("rabbitmq.conf"),
		"RABBITMQ_ADVANCED_CONFIG_FILE=" + in("advanced.config"),
		"RABBITMQ_GENERATED_CONFIG_DIR=" + in("generated"),
		"RABBITMQ_ENABLED_PLUGINS_FILE=" + in("enabled_plugins"),
		"RABBITMQ_FEATURE_FLAGS_FILE=" + in("feature_flags"),
		"RABBITMQ_MNESIA_BASE=" + in("data"),
		"RABBITMQ_LOG_BASE=" + in("log"),
		"RABBITMQ_PID_FILE=" + in("rabbitmq.pid"),
	}
}

// boot starts the node and waits until the boot has finished.
func (n *Node) boot(ctx context.Context) error {
	r, err := launch(n)
	if err != nil {
		return err
	}
	n.run = r
	ctx, cancel := context.WithTimeout(ctx, n.opts.Boot)
	defer cancel()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		if n.answers() && n.booted(ctx) {
			return nil
		}
		select {
		case <-tick.C:
		case <-r.exited:
			n.run = nil
			return fmt.Errorf("%w (%v): %s", errDied, r.cmd.ProcessState, n.firstOutput())
		case <-ctx.Done():
			return fmt.Errorf("%w: %s", context.Cause(ctx), n.firstOutput())
		}
	}
}

// booted reports whether the boot has finished. RabbitMQ 4 opens its other listeners,
// such as that for TLS, after the first one accepts clients.
func (n *Node) booted(ctx context.Context) bool {
	out, err := n.Eval(ctx, "rabbit:is_booted()")
	return err == nil && out == "true"
}

// answers reports whether the node responds to the AMQP protocol header.
func (n *Node) answers() bool {
	c, err := net.Dial("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(n.ports.amqp)))
	if err != nil {
		return false
	}
	defer c.Close()
	greeting := make([]byte, 1)
	const methodFrame = 1
	if c.SetDeadline(time.Now().Add(5*time.Second)) != nil {
		return false
	}
	if _, err := c.Write([]byte("AMQP\x00\x00\x09\x01")); err != nil {
		return false
	}
	_, err = io.ReadFull(c, greeting)
	return err == nil && greeting[0] == methodFrame
}

// firstOutput returns the start of the node's output, because its first error causes the others.
func (n *Node) firstOutput() string {
	out, err := os.ReadFile(n.outputFile())
	if err != nil {
		return err.Error()
	}
	return string(bytes.TrimSpace(out[:min(len(out), 4000)]))
}

func (n *Node) outputFile() string { return filepath.Join(n.Dir, "output.txt") }

// Kill sends SIGKILL to the node and waits for it to exit. Its data is kept for a Restart. Kill does
// nothing if the node is down.
func (n *Node) Kill() error { return n.halt(syscall.SIGKILL) }

// Restart shuts the node down gracefully, if it is running, and boots it again with the same data and
// address. It blocks until the node accepts AMQP connections or ctx ends.
func (n *Node) Restart(ctx context.Context) error {
	if err := n.halt(syscall.SIGTERM); err != nil {
		return err
	}
	if err := n.boot(ctx); err != nil {
		return fmt.Errorf("testenv: restart RabbitMQ: %w", err)
	}
	return nil
}

// Stop kills the node and removes its directory. It blocks for at most about 20 seconds.
func (n *Node) Stop() error {
	err := n.Kill()
	return errors.Join(err, os.RemoveAll(n.Dir))
}

func (n *Node) halt(sig syscall.Signal) error {
	if n.run == nil {
		return nil
	}
	err := n.run.stop(sig)
	n.run = nil
	return err
}

// CPU returns the processor time that the node has used since it was booted.
func (n *Node) CPU() (time.Duration, error) {
	if n.run == nil {
		return 0, errors.New("testenv: the node is down")
	}
	return CPUTime(n.run.beam)
}

// PID returns the ID of the node's process, or 0 if the node is down.
func (n *Node) PID() int {
	if n.run == nil {
		return 0
	}
	return n.run.beam
}

// RSS returns the resident memory of the node, in bytes.
func (n *Node) RSS() (int64, error) {
	if n.run == nil {
		return 0, errors.New("testenv: the node is down")
	}
	return RSS(n.run.beam)
}
