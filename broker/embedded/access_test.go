package embedded

import (
	"errors"
	"os"
	"strings"
	"testing"
)

func TestAccessOf(t *testing.T) {
	const other = 4294967294
	users := map[string]Hash{"ann": "hash"}
	unknown := errors.New(strings.Repeat("a long cause ", 30))
	for name, c := range map[string]struct {
		options   Options
		uid       int
		unknown   error
		isTrusted bool
		advice    string // how the refusal ends
	}{
		"the broker's user":     {uid: os.Geteuid(), isTrusted: true},
		"root":                  {uid: 0, isTrusted: true},
		"a local user":          {options: Options{LocalUsers: []int{other}}, uid: other, isTrusted: true},
		"another user":          {uid: other, advice: "MAGNE_BROKER_EMBEDDED_LOCAL_USERS=[4294967294]"},
		"not in the list":       {options: Options{LocalUsers: []int{1}}, uid: other, advice: "or MAGNE_BROKER_EMBEDDED_LOCAL_USERS, and restart magne-actors"},
		"unknown":               {uid: 0, unknown: unknown, advice: "MAGNE_BROKER_EMBEDDED_PASSWORD, and connect as the user magne with that password"},
		"passwords":             {options: Options{Users: users}, uid: 0, isTrusted: true, advice: "MAGNE_BROKER_EMBEDDED_PASSWORD is magne"},
		"passwords and unknown": {options: Options{Users: users}, unknown: unknown, advice: "MAGNE_BROKER_EMBEDDED_PASSWORD is magne"},
	} {
		got := accessOf(&c.options, c.uid, c.unknown)
		if got.isTrusted != c.isTrusted || !strings.HasSuffix(got.guestRefusal, c.advice) || (got.guestRefusal == "") != (c.advice == "") {
			t.Errorf("%s: got %+v, want isTrusted %v and a refusal that ends with %q", name, got, c.isTrusted, c.advice)
		}
		if n := len("ACCESS_REFUSED - " + got.guestRefusal); n > 255 {
			t.Errorf("%s: got a reply text of %d bytes, want at most 255", name, n)
		}
	}
}
