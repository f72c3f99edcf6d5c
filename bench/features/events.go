package main

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/google/uuid"

	"github.com/magne-actors/magne-actors/broker"
)

// envelopeBytes is what the format of a job adds to its arguments.
const envelopeBytes = len(`{"task":"chore","id":"00000000-0000-0000-0000-000000000000","kwargs":}`)

// sendEvent publishes the arguments as a message that is not a job. Its text is padded to the size of a job.
func (p *program) sendEvent(ctx context.Context, a args) error {
	a.Text += strings.Repeat("x", envelopeBytes)
	body, err := json.Marshal(a)
	if err != nil {
		return err
	}
	event := &broker.Publication{RoutingKey: p.job.Queue, Body: body}
	event.ContentType = "application/json"
	event.MessageID = uuid.NewString()
	event.Type = "order.paid"
	event.Persistent = true
	return p.events.Publish(ctx, event)
}
