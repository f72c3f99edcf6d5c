package setupcmd

import (
	"strings"
	"testing"
)

func TestTotalsOfPlanAndApply(t *testing.T) {
	declared := 5
	for want, o := range map[string]planned{
		"2 to create, 7 unchanged, 0 differ, 3 unknown\n":                                   {Create: 2, Same: 7, Unknown: 3},
		"5 objects declared (before: 5 missing, 0 existing)\n":                              {Create: 5, Declared: &declared},
		"5 objects declared (before: 2 missing, 8 existing, 3 that could not be checked)\n": {Create: 2, Same: 7, Accepted: 1, Unknown: 3, Declared: &declared},
	} {
		if got := o.text(false); !strings.HasSuffix(got, "\n"+want) {
			t.Errorf("got %q, want the totals %q", got, want)
		}
	}
}
