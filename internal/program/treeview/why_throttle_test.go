package treeview

import (
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/supervisor"
)

func TestWhyNamesHeldKeys(t *testing.T) {
	const end = "until 2027-01-31T18:00:00Z."
	for want, h := range map[string]supervisor.Holds{
		`An application or operator holds the key "a\x1b" of the throttle api ` + end:           {Count: 1, Keys: []string{"a\x1b"}},
		"An application or operator holds 1 key of the throttle api " + end:                     {Count: 1},
		"An application or operator holds 2 keys of the throttle api, the first " + end:         {Count: 2},
		`RateLimited holds 2 keys of the throttle api ("a", "b"), the first ` + end:             {Count: 2, Keys: []string{"a", "b"}, RateLimited: true},
		`RateLimited holds 9 keys of the throttle api ("a", "b", and 7 more), the first ` + end: {Count: 9, Keys: []string{"a", "b"}, RateLimited: true},
	} {
		h.Throttle = "api"
		h.FirstEnd = time.Date(2027, 1, 31, 18, 0, 0, 0, time.UTC)
		if got := held(&supervisor.Node{Holds: []supervisor.Holds{h}}); len(got) != 1 || !strings.HasPrefix(got[0], want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
