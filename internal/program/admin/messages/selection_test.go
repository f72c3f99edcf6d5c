package messages

import (
	"testing"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/delayqueue"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/program/selection"
)

func messageWith(body, header, value string) *broker.Delivery {
	d := &broker.Delivery{Body: []byte(body)}
	d.MessageID = "a"
	d.Headers = map[string]any{delayqueue.HeaderETA: "2030-01-01T00:00:00Z", header: value}
	return d
}

func TestASelectionSkipsOtherMessagesWithItsID(t *testing.T) {
	shown := messageWith("shown", "tenant", "a")
	letter := dlq.Read(shown)
	delayed, _ := readDelayed(shown, &letter)
	for name, c := range map[string]struct {
		key      selection.Key
		restrict func(Selection, *Client)
		changed  *broker.Delivery
	}{
		"dead":    {LetterKey(shown), func(s Selection, c *Client) { s.dead(c) }, messageWith("shown", job.HeaderReplayedAt, "2030-01-01T00:00:00Z")},
		"delayed": {delayed.job(shown).Key, func(s Selection, c *Client) { s.delayed(c) }, messageWith("shown", delayqueue.HeaderETA, "2030-01-01T00:00:01Z")},
	} {
		var client Client
		selects := func(d *broker.Delivery) bool { return client.only(d, new(dlq.Read(d))) }
		c.restrict(Selection{}, &client)
		if selects(shown) {
			t.Errorf("%s: got a message from an empty selection", name)
		}
		set, _ := selection.Parse(selection.Encode(c.key))
		c.restrict(Selection{Shown: set}, &client)
		for i, other := range []*broker.Delivery{c.changed, messageWith("corrected", "tenant", "a"), messageWith("shown", job.HeaderRevision, "7")} {
			if selects(other) {
				t.Errorf("%s: got the other message %d", name, i)
			}
		}
		if !selects(shown) || selects(shown) {
			t.Errorf("%s: want the message that was shown, and only once", name)
		}
	}
}
