package jobstore

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/rabbitmq/amqp091-go"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
)

func TestReplaceMovesAReminder(t *testing.T) {
	onBoth(t, func(t *testing.T, r *instance.Queues) {
		a := instance.Start(t, instance.Setup{
			URL: r.URL, Top: sqliteStore(t, ""),
			Pools: "work: {store: true, tasks: {remind: {builtin: echo}}}\nplain: {tasks: {hello: {builtin: echo}}}",
		})
		p := must(publisher.New(publisher.Options{Dialer: amqp.Dialer{URL: r.URL}}))(t)
		defer func() { _ = p.Close(context.Background()) }()
		remind := magne.Job[string]{Name: "remind", Queue: "work"}
		send := func(text string, opts ...magne.Option) {
			must(remind.Send(t.Context(), p, text, append(opts, magne.ID("r-1"))...))(t)
		}

		a.Look(0, "pause", "work")
		send("cancelled", magne.In(200*time.Millisecond))
		must(magne.Cancel(t.Context(), p, "r-1"))(t)
		send("moved", magne.In(300*time.Millisecond), magne.Replace())
		r.Publish("work", amqp091.Publishing{MessageId: "r-1", Headers: amqp091.Table{"x-magne-expires": "2001-01-01T00:00:00Z"}, Body: []byte(`{"task": "remind"}`)})
		send("tomorrow", magne.In(24*time.Hour), magne.Replace())
		r.Holds("work", 3)
		a.Look(0, "resume", "work")
		a.Settled("work", 3)
		record := must(magne.Status(t.Context(), p, "r-1"))(t)
		want(t, "after the replaced jobs have arrived", fmt.Sprint(record.State, " ", record.Due.Sub(record.Updated).Round(time.Hour)), "waiting 24h0m0s")
		want(t, "the dead letters", r.Ready(instance.Dead("work")), 0)

		for _, text := range []string{"now", "again"} {
			send(text, magne.Replace())
			instance.Contains(t, a.Look(0, "job", "wait", "r-1"), text)
		}

		_, err := magne.Job[string]{Name: "hello", Queue: "plain"}.Send(t.Context(), p, "", magne.ID("h"), magne.Replace())
		storetest.WantError(t, err, `the pool "plain" keeps no records`)
		_, err = remind.Send(t.Context(), p, "", magne.Replace())
		storetest.WantError(t, err, "needs the option ID")
	})
}
