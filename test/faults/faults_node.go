package faults

import (
	"context"
	"time"
)

// Patterns for what `magne-actors why` reports when the broker is unreachable (gone) or does not
// respond (silent).
const (
	gone   = `no connection.*(refused|lost|reset|EOF|closed|unreachable|nobody listens)`
	silent = `(no connection|connection lost).*(timeout|heartbeat|silent|answer|deadline)`
)

// capped explains a longer recovery limit: a reconnect attempt may have failed just before the
// repair, and the next one follows after the maximum backoff.
const capped = "the maximum reconnect backoff"

// nodeFaults returns the faults that kill, stop, freeze or block the broker.
func nodeFaults() []Fault {
	return []Fault{
		{
			Name: "node-killed", Title: "kill -9 of the node, started again after 5 s",
			onEmbedded: true, after: 3 * time.Second, lasts: 5 * time.Second, resubscribes: true, why: whyPattern(gone), extraTime: reconnectMax, reason: capped,
			inject: func(_ context.Context, r *fixture) error { return r.broker.Kill() },
			heal:   func(ctx context.Context, r *fixture) error { return r.broker.Restart(ctx) },
		},
		{
			Name: "node-restarted", Title: "the node is shut down gracefully and started again",
			onEmbedded: true, resubscribes: true, why: whyPattern(gone + `|CONNECTION_FORCED`), extraTime: reconnectMax, reason: capped,
			inject: func(ctx context.Context, r *fixture) error { return r.broker.Restart(ctx) },
		},
		{
			Name: "app-stopped", Title: "rabbitmqctl stop_app, start_app after 4 s",
			lasts: 4 * time.Second, resubscribes: true, why: whyPattern(gone + `|CONNECTION_FORCED`), extraTime: reconnectMax, reason: capped,
			inject: erlang(`rabbit:stop()`), heal: erlang(`rabbit:start()`),
		},
		{
			Name: "node-frozen", Title: "SIGSTOP of the node for longer than the heartbeat timeout",
			onEmbedded: true, lasts: deadPeerTimeout + 3*time.Second, resubscribes: true, why: whyPattern(silent), extraTime: reconnectMax, reason: capped,
			inject: func(_ context.Context, r *fixture) error { return r.broker.Pause() },
			heal:   func(_ context.Context, r *fixture) error { return r.broker.Resume() },
		},
		{
			Name: "node-hiccup", Title: "SIGSTOP of the node for 1 s, less than the heartbeat timeout",
			onEmbedded: true, lasts: time.Second, keepsConsuming: true,
			inject: func(_ context.Context, r *fixture) error { return r.broker.Pause() },
			heal:   func(_ context.Context, r *fixture) error { return r.broker.Resume() },
		},
		{
			Name: "memory-alarm", Title: "the memory alarm blocks all publishers for 5 s",
			lasts: 5 * time.Second, keepsConsuming: true, why: whyPattern(`block`),
			inject: alarm(`vm_memory_monitor:set_vm_memory_high_watermark(0.000001)`),
			heal:   clearAlarm(`vm_memory_monitor:set_vm_memory_high_watermark(0.4)`),
		},
		{
			Name: "disk-alarm", Title: "the disk alarm blocks all publishers for 5 s",
			lasts: 5 * time.Second, keepsConsuming: true, why: whyPattern(`block`),
			inject: alarm(`ok = rabbit_disk_monitor:set_disk_free_limit("100000GB")`),
			heal:   clearAlarm(`ok = rabbit_disk_monitor:set_disk_free_limit("64MB")`),
		},
	}
}

// erlang returns an inject or heal function that runs Erlang code in the RabbitMQ node; see
// fixture.eval.
func erlang(text string) func(context.Context, *fixture) error {
	return func(ctx context.Context, r *fixture) error { return r.eval(ctx, text) }
}

// alarm returns an inject function that raises a resource alarm while many tasks are running.
// RabbitMQ notifies a connection that it is blocked only when it publishes, so some of the tasks must
// still have a retry or dead letter to publish.
func alarm(text string) func(context.Context, *fixture) error {
	return func(ctx context.Context, r *fixture) error {
		r.sink.lag.Store(true)
		pause(ctx, lagDuration)
		return r.eval(ctx, text)
	}
}

// clearAlarm returns a heal function that clears the alarm and restores the normal task duration.
func clearAlarm(text string) func(context.Context, *fixture) error {
	return func(ctx context.Context, r *fixture) error {
		r.sink.lag.Store(false)
		return r.eval(ctx, text)
	}
}

// closeAll is Erlang code that closes all connections. It ignores those that have closed in the
// meantime.
const closeAll = `[catch rabbit_networking:close_connection(P, "maintenance") || P <- rabbit_networking:connections()]`

// closeNamed returns Erlang code that closes the connections whose name has the suffix end.
func closeNamed(end string) string {
	return `[catch rabbit_networking:close_connection(P, "maintenance") || P <- rabbit_networking:connections(), ` +
		`{_, T} <- try rabbit_reader:info(P, [client_properties]) catch _:_ -> [] end, {<<"connection_name">>, _, N} <- T, ` +
		`lists:suffix("` + end + `", binary_to_list(N))]`
}

// connectionFaults returns the faults in which an operator closes connections.
func connectionFaults() []Fault {
	return []Fault{
		{
			Name: "connections-closed", Title: "rabbitmqctl close_all_connections",
			resubscribes: true, why: whyPattern(`CONNECTION_FORCED`),
			inject: erlang(closeAll),
		},
		{
			Name: "connection-consuming-closed", Title: "rabbitmqctl close_connection on the consuming connection",
			resubscribes: true, why: whyPattern(`CONNECTION_FORCED`),
			inject: erlang(closeNamed(" consume")),
		},
		{
			Name: "connection-publishing-closed", Title: "rabbitmqctl close_connection on the connection that publishes retries and dead letters",
			keepsConsuming: true, waitAvailable: alwaysAvailable,
			inject: erlang(closeNamed(" publish")),
		},
		{
			Name: "connections-closed-often", Title: "rabbitmqctl close_all_connections every 500 ms, twelve times",
			resubscribes: true, why: whyPattern(`CONNECTION_FORCED`), extraTime: reconnectMax, reason: capped,
			inject: func(ctx context.Context, r *fixture) error {
				for range 12 {
					if err := r.eval(ctx, closeAll); err != nil {
						return err
					}
					pause(ctx, 500*time.Millisecond)
				}
				return nil
			},
		},
	}
}
