package process

import (
	"encoding/json"
	"math"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/task"
)

// TestPublished checks that a worker that decodes messages itself gets all their properties and
// headers.
func TestPublished(t *testing.T) {
	m := &task.Message{Redelivered: true, Published: &task.Raw{
		ContentType: "application/json", MessageID: `a"b`,
		Headers: map[string]any{
			"task": "proj.add", "id": "ä\n\\", "eta": nil, "retries": int32(2), "big": int64(1 << 40), "ok": true,
			"timelimit": []any{nil, 1.5}, "table": map[string]any{"x": "y"}, "odd": math.NaN(), "small": uint8(3),
		},
		Properties: &task.Properties{CorrelationID: "c", Priority: 5, Persistent: true, Timestamp: time.Unix(0, 0), Exchange: "e", RoutingKey: "r"},
	}}
	want := `{"properties":{"content_type":"application/json","message_id":"a\"b","correlation_id":"c","priority":5,"delivery_mode":2,"timestamp":"1970-01-01T00:00:00Z"},
		"exchange":"e","routing_key":"r","redelivered":true,
		"headers":{"task":"proj.add","id":"ä\n\\","eta":null,"retries":2,"big":1099511627776,"ok":true,"timelimit":[null,1.5],"table":{"x":"y"},"odd":null,"small":3}}`
	for _, c := range []struct {
		got  []byte
		want string
	}{{published(m), want}, {published(&task.Message{Published: &task.Raw{}}), `{"properties":{"delivery_mode":1},"exchange":"","routing_key":"","redelivered":false,"headers":{}}`}} {
		var got, want any
		if err := json.Unmarshal(c.got, &got); err != nil {
			t.Fatalf("%v in %s", err, c.got)
		}
		if err := json.Unmarshal([]byte(c.want), &want); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("-want +got:\n%s", diff)
		}
	}
}
