package dlq

import "testing"

func TestCommon(t *testing.T) {
	for want, messages := range map[string][]string{
		"status 535":              {"status 535", "status 535"},
		`{"code":535,"user":<n>}`: {`{"code":535,"user":1}`, `{"code":535,"user":2}`, `{"code":535,"user":1}`},
		"<n> of <n>":              {"<n> of 2", "1 of 2"},
	} {
		if got := Common(messages); got != want {
			t.Errorf("%q: got %q, want %q", messages, got, want)
		}
	}
}
