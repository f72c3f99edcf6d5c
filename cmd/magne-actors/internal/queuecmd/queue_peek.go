package queuecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

// maxPeek is the maximum of -n. All messages stay in memory until the last one is fetched.
const maxPeek = 10_000

func newQueuePeekCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "peek QUEUE",
		Short: "Show the next messages of a queue without removing them",
		Long: "peek shows the messages at the head of a queue and leaves them there. The broker marks them as\n" +
			"redelivered. A quorum queue counts that towards its x-delivery-limit, so a message that is near\n" +
			"the limit is republished to the end of the queue instead. That can change the order of the messages, and\n" +
			"needs write permission on the exchange amq.default.",
		Example: "  magne-actors queue peek magne.v1.dead.work\n  magne-actors queue peek -n 100 work -o json",
		Args:    term.Exactly("a queue"),
	}
	f := connect.AddBrokerFlags(cmd, queueTimeout)
	n := cmd.Flags().IntP("number", "n", 10, "maximum number of messages to show")
	limit := cmd.Flags().Int("delivery-limit", 0, "the queue's delivery limit (default: that of its pool, or else 1 for Celery and Dramatiq, or 20)")
	var inPlace bool
	addInPlaceFlag(cmd, &inPlace)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *n < 1 || *n > maxPeek {
			return exit.UsageError(fmt.Errorf("-n %d", *n), "-n takes a number from 1 to %d", maxPeek)
		}
		return connect.WithBroker(e, cmd, f, func(ctx context.Context, q *connect.Broker) error {
			if inPlace {
				fmt.Fprintln(e.Stderr, inPlaceWarning)
				q.Admin.ReturnInPlace()
			}
			q.Admin.SetDeliveryLimit(cmp.Or(*limit, deliveryLimit(q.File, args[0])))
			list, err := q.Admin.Peek(ctx, args[0], *n)
			if errors.Is(err, amqp.ErrCannotRepublish) {
				return explainRepublish(err)
			}
			if err != nil {
				return connect.Refused(err)
			}
			return printPeeked(e, args[0], list)
		})
	}
	return cmd
}

// deliveryLimit returns the delivery limit to assume for a queue. f may be nil. Dead letters wait for
// long and are read often, so nothing is assumed for them.
func deliveryLimit(f *config.File, queue string) int {
	if strings.HasPrefix(queue, amqp.DeadQueue("")) || strings.HasSuffix(queue, ".XQ") {
		return 0
	}
	limit := broker.DefaultDeliveryLimit
	if f == nil {
		return limit
	}
	for _, p := range f.Pools {
		isOfFramework := p.Codec == "celery" || p.Codec == "dramatiq"
		runsSeveral := max(p.Workers, p.Slots, p.Concurrency) > 1 || p.Size != nil && p.Size.Max > 1
		mayOrderKeys := p.Store && p.App == ""
		switch {
		case p.Queue != queue:
		case p.DeliveryLimit > 0:
			return p.DeliveryLimit
		case isOfFramework && runsSeveral && !mayOrderKeys: // a policy may have set a low limit, and the pool promises no order
			limit = 1
		}
	}
	return limit
}

func printPeeked(e *term.Env, queue string, list []*broker.Delivery) error {
	out := make([]peeked, len(list))
	uncopied := 0
	var text strings.Builder
	for i, d := range list {
		out[i] = show(d)
		out[i].write(&text, i+1)
		if _, dropped := d.Headers[broker.HeaderDropped]; dropped && d.Redelivered {
			uncopied++
		}
	}
	if len(list) == 0 {
		fmt.Fprintf(&text, "no message is ready in queue %s\n", display.Printable(queue))
	}
	if uncopied > 0 {
		fmt.Fprintln(e.Stderr, messages.UncopiedWarning(queue, uncopied))
	}
	return e.Print(out, text.String())
}

// peeked is the JSON output for one message. Body is set if the body is valid UTF-8, and BodyBytes
// otherwise.
type peeked struct {
	Exchange    string         `json:"exchange"`
	RoutingKey  string         `json:"routing_key"`
	Redelivered bool           `json:"redelivered"`
	Persistent  bool           `json:"persistent"`
	ContentType string         `json:"content_type,omitempty"`
	Encoding    string         `json:"content_encoding,omitempty"`
	MessageID   string         `json:"message_id,omitempty"`
	Correlation string         `json:"correlation_id,omitempty"`
	ReplyTo     string         `json:"reply_to,omitempty"`
	Type        string         `json:"type,omitempty"`
	AppID       string         `json:"app_id,omitempty"`
	User        string         `json:"user_id,omitempty"`
	Expiration  string         `json:"expiration,omitempty"`
	Priority    uint8          `json:"priority,omitempty"`
	Timestamp   *dlq.Time      `json:"timestamp,omitempty"`
	Headers     map[string]any `json:"headers,omitempty"`
	Body        *string        `json:"body,omitempty"`
	BodyBytes   []byte         `json:"body_base64,omitempty"`
}

func show(d *broker.Delivery) peeked {
	p := peeked{
		Exchange: d.Exchange, RoutingKey: d.RoutingKey, Redelivered: d.Redelivered, Persistent: d.Persistent,
		ContentType: d.ContentType, Encoding: d.ContentEncoding, MessageID: d.MessageID, Correlation: d.CorrelationID,
		ReplyTo: d.ReplyTo, Type: d.Type, AppID: d.AppID, User: d.User, Expiration: d.Expiration, Priority: d.Priority,
	}
	if !d.Timestamp.IsZero() {
		p.Timestamp = &dlq.Time{Time: d.Timestamp.UTC()}
	}
	if len(d.Headers) > 0 {
		p.Headers, _ = presentable(d.Headers).(map[string]any)
	}
	if utf8.Valid(d.Body) {
		p.Body = new(string(d.Body))
	} else {
		p.BodyBytes = d.Body
	}
	return p
}

// presentable converts a header value so that JSON can represent it.
func presentable(v any) any {
	switch v := v.(type) {
	case map[string]any:
		out := make(map[string]any, len(v))
		for name, value := range v {
			out[name] = presentable(value)
		}
		return out
	case []any:
		out := make([]any, len(v))
		for i := range v {
			out[i] = presentable(v[i])
		}
		return out
	case float64:
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return strconv.FormatFloat(v, 'g', -1, 64)
		}
	case float32:
		return presentable(float64(v))
	case time.Time:
		return dlq.Time{Time: v}
	}
	return v
}

// write formats a message as text: a summary line, the headers and the body.
func (p *peeked) write(b *strings.Builder, number int) {
	fmt.Fprintf(b, "%d: key %s", number, display.Printable(p.RoutingKey))
	for _, field := range []struct{ what, value string }{
		{"exchange", p.Exchange}, {"id", p.MessageID}, {"type", p.Type}, {"content type", p.ContentType}, {"from", p.AppID},
	} {
		if field.value != "" {
			fmt.Fprintf(b, ", %s %s", field.what, display.Printable(field.value))
		}
	}
	if p.Timestamp != nil {
		fmt.Fprintf(b, ", %s", p.Timestamp.Format(time.RFC3339))
	}
	if p.Redelivered {
		b.WriteString(", redelivered")
	}
	b.WriteByte('\n')
	for _, name := range slices.Sorted(maps.Keys(p.Headers)) {
		fmt.Fprintf(b, "   %s: %s\n", display.Printable(name), display.JSON(p.Headers[name]))
	}
	if p.Body == nil {
		fmt.Fprintf(b, "   %d bytes of binary data\n", len(p.BodyBytes))
		return
	}
	fmt.Fprintf(b, "   %s\n", display.Harmless(*p.Body))
}
