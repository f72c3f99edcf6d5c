package engine_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// TestPick: messages are found by their ids wherever they are, in memory and on the disk, and
// have their old places when they come back; all others stay.
func TestPick(t *testing.T) {
	for name, o := range map[string]engine.Options{"memory": {}, "disk": {Dir: t.TempDir(), BodyMemory: -1}} {
		t.Run(name, func(t *testing.T) {
			c := connect(t, open(t, o))
			c.declare("q", nil)
			var all []string
			for i := range 200 {
				all = append(all, fmt.Sprint(i))
				if i == 150 {
					all[i] += strings.Repeat("x", 2<<20) // longer than what is read at once
				}
				c.send("", "q", wire.Properties{Present: wire.PropMessageID, MessageID: fmt.Sprint("id-", i), DeliveryMode: wire.Persistent}, all[i])
			}
			if o.Dir != "" {
				c.confirmed()
			}
			pick := func(ids ...string) (tags []uint64, bodies []string) {
				t.Helper()
				began := false
				err := c.ch.Pick("q", ids, func() { began = true }, func(d *engine.Delivery) {
					tags, bodies = append(tags, d.Tag), append(bodies, string(d.Body))
				})
				if err != nil || !began {
					t.Fatalf("%v: %v, began %v", ids, err, began)
				}
				return tags, bodies
			}
			for range 2 { // the second time what came back is before what was never delivered
				tags, bodies := pick("id-199", "id-7", "id-150", "none")
				if !slices.Equal(bodies, []string{all[7], all[150], all[199]}) {
					t.Fatalf("got %d messages", len(bodies))
				}
				if _, again := pick("id-7"); again != nil {
					t.Errorf("what is delivered came again: %v", again)
				}
				if q := info(t, c.e, "q"); q.Ready != 197 || q.Unacked != 3 {
					t.Errorf("got %+v, want 197 ready and 3 unacked", q)
				}
				c.must(c.ch.Nack(tags[2], true, true))
				if _, err := c.ch.Get("q", false, func(d *engine.Delivery) { tags[0] = d.Tag }); err != nil {
					t.Fatal(err)
				}
				c.must(c.ch.Nack(tags[0], false, true))
			}
			tags, _ := pick("id-3")
			c.must(c.ch.Ack(tags[0], false))
			c.expectQueue("q", slices.Delete(slices.Clone(all), 3, 4)...)
			err := c.ch.Pick("none", nil, func() { t.Error("it began") }, nil)
			refused(t, err, "404 no queue 'none' in vhost '/'")
		})
	}
}
