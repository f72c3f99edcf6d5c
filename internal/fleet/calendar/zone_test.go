package calendar

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAZoneIsReadAgainAfterAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "Asia/Kathmandu"
		loadedZones.Delete(name)
		first, err := loadZone(name)
		if again, _ := loadZone(name); err != nil || again != first {
			t.Fatalf("got %v and the zones %p and %p, want the same zone twice", err, first, again)
		}
		time.Sleep(zoneKeep)
		if later, err := loadZone(name); err != nil || later == first {
			t.Errorf("got %v and the zone %p, want a new one", err, later)
		}
	})
}

func TestOtherSpellingsOfAZoneDoNotFillTheCache(t *testing.T) {
	for _, name := range []string{"Europe//Berlin", "./Europe/Berlin", "Europe/Nowhere"} {
		_, _ = loadZone(name) // the first two are valid if the zones are files
		if _, cached := loadedZones.Load(name); cached {
			t.Errorf("%s is in the cache", name)
		}
	}
}
