package queuecmd

import (
	"context"
	"fmt"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
)

// chooseExchange returns the exchange to publish to, with the queue's name as the routing key.
func (t *target) chooseExchange(ctx context.Context, e *term.Env, flag string) string {
	q := &t.queue
	kind := q.Source().Kind
	boundByName := q.BindingKey() == q.Name
	reachesQueue := boundByName || kind == "fanout" || kind == "topic" && q.BindingKey() == "#"
	switch {
	case flag != "":
		return flag
	case q.Exchange == "", kind == "direct" && boundByName:
		return q.Exchange
	case reachesQueue && t.isDefaultExchangeRefused(ctx):
		fmt.Fprintf(e.Stderr, "warning: this user may not write to the default exchange, so jobs go through %q, and its other queues may get them too\n", q.Exchange)
		return q.Exchange
	}
	return ""
}

// isDefaultExchangeRefused is false if the broker cannot be asked. Publishing then reports why.
func (t *target) isDefaultExchangeRefused(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	admin, err := t.dialer.Admin(ctx)
	if err != nil {
		return false
	}
	defer admin.Close(ctx)
	grant, _, _ := admin.May(ctx, amqp.Right{Permission: "write", Kind: "exchange"})
	return grant == amqp.Refused
}
