package messages

import (
	"testing"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/dlq"
)

func TestASelectionSkipsAnotherJobWithItsID(t *testing.T) {
	shown := &broker.Delivery{Body: []byte("shown")}
	l := &dlq.Letter{ID: "a", Group: "group"}
	var c Client
	Selection{ID: l.ID, Group: l.Group, Body: BodySum(shown), Max: 1}.restrict(&c)
	if c.only(&broker.Delivery{Body: []byte("other")}, l) || !c.only(shown, l) {
		t.Error("got another dead letter, want the one with the selected body")
	}
}
