package outbox

import (
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/task"
)

func TestMalformedRows(t *testing.T) {
	const head = `{"queue":"q","task":"t",`
	for text, want := range map[string]string{
		``:                                     "want a JSON object",
		`[1]`:                                  "want a JSON object: got a JSON array",
		`null`:                                 "names no queue",
		"\xff":                                 "not UTF-8",
		`{"queue":"q"}`:                        "names no task",
		head + `"kwarg":{}}`:                   `unknown key "kwarg"`,
		head + `"id":true}`:                    "job: id cannot be a JSON bool",
		head + `"id":"a\u0000"}`:               "NUL",
		head + `"at":"tomorrow"}`:              `want a time such as 2030-01-02T15:04:05Z, got "tomorrow"`,
		head + `"delay":-1}`:                   "in the past",
		head + `"then":[{"task":"u","at":1}]}`: `step 2: unknown key "at"`,

		head + `"delay":1,"at":"2030-01-02T15:04:05Z"}`: "both delay and at",
	} {
		if _, _, err := (&Row{Text: text}).Job(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
	if _, _, err := (&Row{Text: head + `"id":"a"}`, version: Version + 1}).Job(); err == nil || !strings.Contains(err.Error(), "upgrade") {
		t.Errorf("a row of a later version: got %v, want the advice to upgrade", err)
	}
}

func TestDelayCountsFromTheInsert(t *testing.T) {
	r := Row{Text: `{"queue":"q","task":"t","delay":90.5,"at":null,"args":null}`, Created: time.Unix(1e9, 0)}
	j, at, err := r.Job()
	if want := r.Created.Add(90500 * time.Millisecond); err != nil || !at.Equal(want) || j.Delay != 0 {
		t.Errorf("got %v, %v and %v, want %v", at, j.Delay, err, want)
	}
}

func TestDefaultIDBelongsToTheRow(t *testing.T) {
	id := func(seq, created int64) string {
		j, _, _ := (&Row{Seq: seq, created: created, Text: `{"queue":"q","task":"t"}`}).Job()
		return j.ID
	}
	if first := id(1, 5); first == "" || first != id(1, 5) || first == id(2, 5) || first == id(1, 6) {
		t.Errorf("got %q, %q, %q and %q, want only the first two equal", first, id(1, 5), id(2, 5), id(1, 6))
	}
}

func TestEncodeRefusesWhatCannotBePublished(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		job  task.Job
		at   time.Time
		want string
	}{
		{task.Job{Queue: "q", Name: "t", ID: strings.Repeat("x", 10_000)}, time.Time{}, "at most 255 bytes"},
		{task.Job{Queue: "q", Name: "t"}, now.AddDate(2, 0, 0), "more than a year"},
		{task.Job{Queue: "q", Name: "t", Expires: now.Add(time.Minute)}, now.Add(time.Hour), "but it expires"},
	} {
		if _, err := Encode(&c.job, c.at, now); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}

func TestRowFromPHP(t *testing.T) {
	j, _, err := (&Row{Text: `{"queue":"q","task":"t","id":17,"kwargs":[],"headers":[]}`}).Job()
	if err != nil || j.ID != "17" || j.Kwargs != nil {
		t.Errorf("got %+v, %v, want the id 17 and no named arguments", j, err)
	}
}
