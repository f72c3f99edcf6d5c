package actors

import (
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

func TestDuplicatesOfADelayedJobRarelyPassThroughThePool(t *testing.T) {
	for d, want := range map[jobrecord.Details]time.Duration{
		{NotBefore: 24 * time.Hour}:                time.Minute,
		{NotBefore: 24 * time.Hour, Shares: true}:  30 * time.Minute,
		{NotBefore: 5 * time.Minute, Shares: true}: 5 * time.Minute,
	} {
		if got := awaiting(&run{message: new(broker.Delivery)}, d).after; got.Truncate(time.Minute) != want {
			t.Errorf("%+v: got a deferral of %v, want about %v", d, got, want)
		}
	}
}
