package actors

import (
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/warning"
)

func TestObservationsAreDroppedOnlyWhileTheBufferIsFull(t *testing.T) {
	b := &observer{store: new(jobstore.Store)}
	large := jobrecord.Observation{Args: strings.Repeat("x", maxUnwritten/3)}
	b.add(large)
	b.add(large)
	if got := b.warnings(time.Now()); got != nil {
		t.Errorf("with room in the buffer: got %v, want no warning", got)
	}
	b.add(large)
	if got := b.warnings(time.Now()); len(b.oldest()) != 2 || len(got) != 1 || got[0].Kind != warning.RecordsDropped {
		t.Errorf("with a full buffer: got %d observations and %v, want 2 and a warning", len(b.oldest()), got)
	}
	b.written(b.oldest())
	b.add(large)
	if got := b.warnings(time.Now().Add(2 * droppedFor)); len(b.oldest()) != 1 || got != nil {
		t.Errorf("later: got %d observations and %v, want 1 and no warning", len(b.oldest()), got)
	}
}

func TestACeleryRecordShowsArgumentsOnlyFromTheirReprOrJSON(t *testing.T) {
	const body = `[["secret"], {}, {}]`
	for _, c := range []struct {
		contentType string
		argsrepr    any
		retries     int32
		want        string
	}{
		{"application/json", "(<hidden>,)", 0, "(<hidden>,)"},
		{"application/json", "", 0, ""},
		{"application/json", "('secret',)", 1, ""},
		{"application/json", nil, 0, `{"args":["secret"],"kwargs":{}}`},
		{"application/x-python-serialize", nil, 0, ""},
	} {
		d := &broker.Delivery{Body: []byte(body)}
		d.ContentType = c.contentType
		d.Headers = map[string]any{"task": "charge", "id": "a", "argsrepr": c.argsrepr, "retries": c.retries}
		if got := strings.TrimSpace(describeCelery(d).Args); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
