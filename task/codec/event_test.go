package codec_test

import (
	"bytes"
	"compress/gzip"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/eventmark"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

func TestEventBodies(t *testing.T) {
	compress := func(text string) string {
		var b bytes.Buffer
		w := gzip.NewWriter(&b)
		w.Write([]byte(text))
		w.Close()
		return b.String()
	}
	tooLarge := compress(strings.Repeat("1", 101))
	for _, c := range []struct{ format, encoding, body, want string }{
		{"", "", " {\"task\":\"b\"}\n", `[{"task":"b"}]`},
		{"", "", "null", `[null]`},
		{"", "gzip", compress("[1]"), `[[1]]`},
		{"", "", "", "body: text}"},
		{"", "", `{"cut":`, "body: text}"},
		{"", "", "1,2", "body: text}"},
		{"", "", "\x80", "body: base64}"},
		{"", "zstd", "abc", "body: base64}"},
		{"", "gzip", "abc", "body: base64}"},
		{"", "gzip", tooLarge, "(max_body)"},
		{"text", "", "<a>\n", `["<a>\n"]`},
		{"text", "", "", `[""]`},
		{"text", "", "\x80", "body: base64}"},
		{"text", "gzip", tooLarge, "(max_body)"},
		{"base64", "", "", `[""]`},
		{"base64", "", "\xff\xfe\x00", `["//4A"]`},
		{"base64", "gzip", compress("abc"), `["YWJj"]`},
		{"base64", "zstd", "abc", `["YWJj"]`},
		{"base64", "gzip", tooLarge, "(max_body)"},
	} {
		headers := map[string]any{eventmark.Header: map[string]any{eventmark.Task: "a", eventmark.Body: c.format}}
		m, err := codec.JSON{}.Decode(&task.Raw{Headers: headers, ContentType: "application/xml", ContentEncoding: c.encoding, Body: []byte(c.body), MaxBody: 100})
		switch {
		case err != nil && !strings.HasSuffix(err.Error(), c.want):
			t.Errorf("%q: got %v", c, err)
		case err == nil && string(m.Args) != c.want:
			t.Errorf("%q: got %s", c, m.Args)
		}
	}
}

func TestJobsFromPHP(t *testing.T) {
	r := &task.Raw{Body: []byte(`{"task":"a","id":9007199254740993,"kwargs":[ ],"headers":[]}`)}
	for _, c := range []task.Codec{codec.JSON{}, codec.Celery{}} {
		if m, err := c.Decode(r); err != nil || m.ID != "9007199254740993" || m.Kwargs != nil {
			t.Errorf("%s: got %+v, %v", c.Name(), m, err)
		}
	}
	r = &task.Raw{ContentType: codec.ContentTypeNeeds, Headers: map[string]any{codec.HeaderNeeds: codec.NeedsThen}}
	for body, valid := range map[string]bool{
		`{"task":"a","then":[{"task":"b","id":2,"kwargs":[],"headers":[]}]}`: true,
		`{"task":"a","then":[{"task":"b","kwargs":[1]}]}`:                    false,
		`{"task":"a","then":[{"task":"b","headers":["h"]}]}`:                 false,
		`{"task":"a","kwargs":[[]]}`:                                         false,
		`{"task":"a","id":true}`:                                             false,
	} {
		r.Body = []byte(body)
		if _, err := (codec.JSON{}).Decode(r); (err == nil) != valid {
			t.Errorf("%s: got %v, want valid: %t", body, err, valid)
		}
	}
}

func TestAnEventLacksTheHeadersThatTheDelayQueuesAdd(t *testing.T) {
	m, err := codec.JSON{}.Decode(&task.Raw{Body: []byte("{}"), Headers: map[string]any{
		eventmark.Header:      map[string]any{eventmark.Task: "t"},
		"x-first-death-queue": "orders", "x-last-death-queue": "magne.v1.delay.0.c", "x-last-death-reason": "expired",
	}})
	if err != nil || len(m.Headers) != 1 || m.Headers["x-first-death-queue"] != "orders" {
		t.Errorf("got %+v and the error %v, want only the header about the queue orders", m, err)
	}
}
