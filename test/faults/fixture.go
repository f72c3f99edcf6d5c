package faults

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// fixture is an instance under test with everything that it connects to:
//
//	load ------------------------------> node
//	endpoint <- instance -> tap -> network -> node
//
// On RabbitMQ, each fixture has its own virtual host and user.
type fixture struct {
	broker  broker
	node    *testenv.Node // nil for the embedded broker
	addr    string        // the broker's address
	network *network
	tap     *tap
	ledger  *ledger
	sink    *sink
	load    *load
	in      *app
	watch   *watch
	vhost   string

	user, password string              // the instance's credentials
	lock           *amqp091.Connection // a second client that a fault keeps connected, to hold an exclusive queue
	lockSocket     net.Conn            // the socket of lock
}

const (
	queue      = "work"
	probeQueue = "magne.witness" // a queue used only to check that the broker accepts consumers
)

// newFixture sets up a fixture on a RabbitMQ node and waits until the instance consumes. It publishes
// nothing yet. On an error it cleans up.
func newFixture(ctx context.Context, node *testenv.Node, program, vhost string) (*fixture, error) {
	at, err := url.Parse(node.URL)
	if err != nil {
		return nil, fmt.Errorf("faults: %w", err)
	}
	r := &fixture{broker: node, node: node, addr: at.Host, vhost: vhost, user: "app", password: "app-password"}
	if err := r.reset(ctx); err != nil {
		return nil, err
	}
	return r.setUp(ctx, program)
}

// newEmbeddedFixture is like newFixture, but starts an embedded broker, which has only one user and
// one virtual host.
func newEmbeddedFixture(ctx context.Context, program string) (*fixture, error) {
	e, err := startEmbedded(ctx, program)
	if err != nil {
		return nil, err
	}
	r := &fixture{broker: e, addr: e.addr, user: "guest", password: "guest"}
	if err := r.declareProbeQueue(); err != nil {
		return nil, errors.Join(err, e.Stop())
	}
	if r, err = r.setUp(ctx, program); err != nil {
		return nil, errors.Join(err, e.Stop())
	}
	return r, nil
}

func (r *fixture) setUp(ctx context.Context, program string) (_ *fixture, err error) {
	r.ledger = new(ledger)
	defer func() {
		if err != nil {
			err = errors.Join(err, r.close(ctx))
		}
	}()
	if r.network, err = newNetwork(r.addr); err != nil {
		return nil, err
	}
	if r.tap, err = newTap(r.network.addr); err != nil {
		return nil, err
	}
	if r.sink, err = newSink(r.ledger); err != nil {
		return nil, err
	}
	if r.in, err = startInstance(program, r.at(r.tap.address, r.user, r.password), queue, r.sink.url); err != nil {
		return nil, err
	}
	r.watch = newWatch(ctx, r.in)
	return r, r.until(ctx, "the instance to become ready", func() bool { return r.watch.isReady() && r.tap.subscriptions() > 0 })
}

// at returns the AMQP URL of the fixture's virtual host for an address and a user.
func (r *fixture) at(addr, user, password string) string {
	return fmt.Sprintf("amqp://%s:%s@%s/%s", user, password, addr, r.vhost)
}

// admin returns a URL that connects directly to the broker as guest, bypassing the proxies.
func (r *fixture) admin() string { return r.at(r.addr, "guest", "guest") }

// reset deletes and recreates the virtual host and the user.
func (r *fixture) reset(ctx context.Context) error {
	err := r.eval(ctx, `V = <<"%[1]s">>, A = <<"chaos">>, rabbit_vhost:exists(V) andalso rabbit_vhost:delete(V, A)`)
	if err == nil {
		err = r.eval(ctx, addVhost)
	}
	if err == nil {
		err = r.eval(ctx, `U = <<"%[2]s">>, A = <<"chaos">>, rabbit_auth_backend_internal:exists(U) andalso rabbit_auth_backend_internal:delete_user(U, A)`)
	}
	if err == nil {
		err = r.eval(ctx, addUser)
	}
	if err != nil {
		return err
	}
	return r.declareProbeQueue()
}

// Erlang code for eval, which replaces %[1]s with the virtual host, %[2]s with the user and %[3]s
// with the password.
const (
	addVhost = `V = <<"%[1]s">>, A = <<"chaos">>, ok = rabbit_vhost:add(V, A), ` +
		`ok = rabbit_auth_backend_internal:set_permissions(<<"guest">>, V, <<".*">>, <<".*">>, <<".*">>, A)`
	addUser = `U = <<"%[2]s">>, A = <<"chaos">>, ok = rabbit_auth_backend_internal:add_user(U, <<"%[3]s">>, A), ` +
		`ok = rabbit_auth_backend_internal:set_permissions(U, <<"%[1]s">>, <<".*">>, <<".*">>, <<".*">>, A)`
)

// eval fills the fixture's virtual host, user and password into Erlang code and runs it in the
// RabbitMQ node.
func (r *fixture) eval(ctx context.Context, format string) error {
	text := fmt.Sprintf(format+"%[4]s", r.vhost, r.user, r.password, "")
	_, err := r.node.Eval(ctx, text)
	return err
}

func (r *fixture) declareProbeQueue() error {
	return r.asAdmin(func(ch *amqp091.Channel) error {
		_, err := ch.QueueDeclare(probeQueue, true, false, false, false, amqp091.Table{"x-queue-type": "quorum"})
		return err
	})
}

// asAdmin calls f with a channel on a new, direct connection to the broker.
func (r *fixture) asAdmin(f func(ch *amqp091.Channel) error) error {
	conn, raw, err := dialRaw(r.admin())
	if err != nil {
		return err
	}
	defer raw.Close()
	ch, err := conn.Channel()
	if err == nil {
		err = f(ch)
	}
	if err == nil {
		err = conn.CloseDeadline(time.Now().Add(time.Second))
	}
	if err != nil {
		return fmt.Errorf("faults: admin: %w", err)
	}
	return nil
}

// waitAvailable blocks until a separate client can consume with the instance's user and through the
// same network.
func (r *fixture) waitAvailable(ctx context.Context) error {
	for {
		err := r.consumeProbeQueue()
		if err == nil {
			return nil
		}
		if !pause(ctx, 10*time.Millisecond) {
			return fmt.Errorf("faults: the broker did not become available again: %w", err)
		}
	}
}

func (r *fixture) consumeProbeQueue() error {
	conn, raw, err := dialRaw(r.at(r.network.addr, r.user, r.password))
	if err != nil {
		return err
	}
	defer raw.Close()
	ch, err := conn.Channel()
	if err != nil {
		return fmt.Errorf("faults: consume from the probe queue: %w", err)
	}
	if _, err := ch.Consume(probeQueue, "", true, false, false, false, nil); err != nil {
		return fmt.Errorf("faults: consume from the probe queue: %w", err)
	}
	return nil
}

// until polls ok until it returns true. It fails if the instance exits or ctx ends.
func (r *fixture) until(ctx context.Context, what string, ok func() bool) error {
	for !ok() {
		if err := r.in.alive(); err != nil {
			return err
		}
		if !pause(ctx, 10*time.Millisecond) {
			return fmt.Errorf("faults: %w while waiting for %s", context.Cause(ctx), what)
		}
	}
	return nil
}

// close stops all parts of the fixture that were started, except the broker.
func (r *fixture) close(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	var err error
	if r.load != nil {
		r.load.stop()
	}
	if r.watch != nil {
		r.watch.stop()
	}
	if r.in != nil {
		err = r.in.close()
	}
	if r.sink != nil {
		r.sink.close(ctx)
	}
	if r.tap != nil {
		r.tap.down()
	}
	if r.network != nil {
		r.network.close()
	}
	if r.lockSocket != nil {
		_ = r.lockSocket.Close()
	}
	return err
}
