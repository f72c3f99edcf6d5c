package codec_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// The messages are those that Celery 5.2.6 and Dramatiq 1.14 have published.
const (
	celeryBody   = `[[2, 2], {}, {"callbacks": null, "errbacks": null, "chain": null, "chord": null}]`
	celeryV1Body = `{"task": "proj.tasks.add", "id": "58c123eb", "args": [2, 2], "kwargs": {}, "group": null, "group_index": null, "retries": 0, ` +
		`"eta": null, "expires": null, "utc": true, "callbacks": null, "errbacks": null, "timelimit": [null, null], "taskset": null, "chord": null}`
	dramatiqBody = `{"queue_name":"fxd.DQ","actor_name":"add","args":[2],"kwargs":{"y":3},"options":{"eta":1795373527227},` +
		`"message_id":"e3a45b47","message_timestamp":1795373517227}`
)

func celeryHeaders(eta any) map[string]any {
	return map[string]any{
		"lang": "py", "task": "proj.tasks.add", "id": "5a98bce5", "shadow": nil, "eta": eta, "expires": nil, "group": nil,
		"retries": int64(0), "timelimit": []any{int64(30), int64(20)}, "root_id": "5a98bce5", "argsrepr": "(2, 2)", "kwargsrepr": "{}",
	}
}

func TestForeignMessages(t *testing.T) {
	json := func(body string, headers map[string]any) *task.Raw {
		return &task.Raw{ContentType: "application/json", ContentEncoding: "utf-8", Headers: headers, Body: []byte(body)}
	}
	add := task.Message{Name: "proj.tasks.add", ID: "5a98bce5", Args: []byte("[2, 2]"), Kwargs: []byte("{}")}
	later, first := add, add
	later.NotBefore = time.Date(2026, 11, 22, 18, 47, 52, 483380000, time.UTC)
	first.ID = "58c123eb"
	nan := &task.Raw{Body: []byte(strings.Replace(dramatiqBody, "[2]", "[NaN,-Infinity]", 1))}
	expiring, until := add, celeryHeaders(nil)
	expiring.Expires, until["expires"] = later.NotBefore, "2026-11-22T18:47:52.483380+00:00"
	pickle := &task.Raw{ContentType: "application/x-python-serialize", Headers: celeryHeaders(nil), Body: []byte("\x80\x02]")}
	for name, tt := range map[string]struct {
		codec task.Codec
		raw   *task.Raw
		want  task.Message
		err   string
	}{
		"celery 2":                  {codec.Celery{}, json(celeryBody, celeryHeaders(nil)), add, ""},
		"celery 1":                  {codec.Celery{}, json(celeryV1Body, nil), first, ""},
		"celery, eta":               {codec.Celery{}, json(celeryBody, celeryHeaders("2026-11-22T18:47:52.483380+00:00")), later, ""},
		"celery, eta without zone":  {codec.Celery{}, json(celeryBody, celeryHeaders("2026-11-22T18:47:52.483380")), later, ""},
		"celery, eta is no time":    {codec.Celery{}, json(celeryBody, celeryHeaders("soon")), task.Message{}, `eta: want a time as in ISO 8601, got "soon"`},
		"celery, expires":           {codec.Celery{}, json(celeryBody, until), expiring, ""},
		"celery, pickle":            {codec.Celery{}, pickle, task.Message{}, "set the pool's app to the application"},
		"celery, pickle for Celery": {codec.Celery{App: true}, pickle, task.Message{Name: "proj.tasks.add", ID: "5a98bce5", Published: pickle}, ""},
		"celery, a chain":           {codec.Celery{}, json(strings.Replace(celeryBody, `"chain": null`, `"chain": [{}]`, 1), celeryHeaders(nil)), task.Message{}, "has a chain"},
		"json in a celery pool":     {codec.Celery{}, json(`{"id": "x"}`, nil), task.Message{}, "this is not a Celery message"},
		"dramatiq": {codec.Dramatiq{}, &task.Raw{Body: []byte(dramatiqBody)}, task.Message{
			Name: "add", ID: "e3a45b47", Args: []byte("[2]"), Kwargs: []byte(`{"y":3}`), NotBefore: time.UnixMilli(1795373527227),
		}, ""},
		"dramatiq, NaN for Dramatiq":    {codec.Dramatiq{App: true}, nan, task.Message{Name: "add", ID: "e3a45b47", NotBefore: time.UnixMilli(1795373527227), Published: nan}, ""},
		"dramatiq, pickle for Dramatiq": {codec.Dramatiq{App: true}, pickle, task.Message{Name: "dramatiq", Published: pickle}, ""},
		"dramatiq, NaN":                 {codec.Dramatiq{}, nan, task.Message{}, "not JSON"},
		"dramatiq, a callback":          {codec.Dramatiq{}, json(strings.Replace(dramatiqBody, `"eta":1795373527227`, `"on_success":"a"`, 1), nil), task.Message{}, "has the option on_success"},
		"json in a dramatiq pool":       {codec.Dramatiq{}, json(`{"task": "x"}`, nil), task.Message{}, "this is not a Dramatiq message"},
		"dramatiq, a pipe": {
			codec.Dramatiq{}, json(strings.Replace(dramatiqBody, `"eta":1795373527227`, `"pipe_target":{}`, 1), nil), task.Message{}, "has the option pipe_target",
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, err := tt.codec.Decode(tt.raw)
			if tt.err != "" {
				if err == nil || !strings.Contains(err.Error(), tt.err) {
					t.Fatalf("got %+v, %v, want an error with %q", m, err, tt.err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(&tt.want, m, cmpopts.EquateApproxTime(0)); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// What we publish in the format of a framework is what it reads.
func TestForeignRoundTrip(t *testing.T) {
	for _, c := range []task.Codec{codec.Celery{}, codec.Dramatiq{}} {
		sent := &task.Message{Name: "proj.add", ID: "a-1", Args: []byte(`[1,"x"]`), Kwargs: []byte(`{"y":2}`)}
		raw, err := c.Encode(sent)
		if err != nil {
			t.Fatal(err)
		}
		got, err := c.Decode(raw)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(sent, got); diff != "" {
			t.Errorf("%s: %s", c.Name(), diff)
		}
	}
}

// FuzzDecodeDramatiq: an application gets any body, which nobody has checked to be JSON.
func FuzzDecodeDramatiq(f *testing.F) {
	for cut := range len(dramatiqBody) + 1 {
		f.Add([]byte(dramatiqBody[:cut]))
	}
	for _, s := range []string{`{"`, `{"":`, `{"actor_name":"`, `{"options":{"eta":}}`, `{,,}`, `{"a":}"b":]`, `{"actor_name":"\\u"}`} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		m, err := codec.Dramatiq{App: true}.Decode(&task.Raw{Body: body})
		if err != nil || m.Name == "" || m.Published == nil {
			t.Fatalf("%q: got %+v, %v", body, m, err)
		}
		if checked, err := (codec.Dramatiq{}).Decode(&task.Raw{Body: body}); err == nil && (checked.Name != m.Name || checked.ID != m.ID) {
			t.Fatalf("%q: %+v for an application, %+v for others", body, m, checked)
		}
	})
}
