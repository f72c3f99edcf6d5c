package job_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/job"
)

func TestAppendRead(t *testing.T) {
	for want, a := range map[string]job.Reply{
		`{"id":"a","state":"done"}`:                                         {ID: "a", State: job.Done},
		`{"id":"a","state":"done","result":{"n": [1]}}`:                     {ID: "a", State: job.Done, Result: []byte(`{"n": [1]}`)},
		`{"id":"","state":"failed","error":{"kind":"E","message":"\"<\n"}}`: {State: job.Failed, Error: &job.Failure{Kind: "E", Message: "\"<\n"}},
	} {
		got, err := a.Append(nil)
		if want = strings.ReplaceAll(want, "<", `\u003c`); string(got) != want || err != nil {
			t.Errorf("got %s, %v, want %s", got, err, want)
		}
		back, err := job.ReadReply(got)
		if err != nil {
			t.Error(err)
		} else if diff := cmp.Diff(a, *back); diff != "" {
			t.Error(diff)
		}
	}
	for _, body := range []string{"", "null", "[]", `{"id":"a"}`, `{"state":1}`} {
		if a, err := job.ReadReply([]byte(body)); err == nil {
			t.Errorf("%s: got %+v", body, a)
		}
	}
}

func TestResult(t *testing.T) {
	for raw, want := range map[string]string{
		"": "", "null": "null", "42\n": "42\n", `{"a":1}`: `{"a":1}`, "hello\n": `"hello"`, "a \"b\"\n\n": `"a \"b\"\n"`,
		"\xff":                 "the result is not UTF-8",
		strings.Repeat("1", 9): "the result has 9 bytes, the pool's max_body is 8: raise that limit, or save the data elsewhere and return a reference",
	} {
		got, err := job.Result([]byte(raw), 8)
		if err != nil {
			got = []byte(err.Error())
		}
		if string(got) != want {
			t.Errorf("%q: got %s, want %s", raw, got, want)
		}
	}
}
