package main

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestProgressIsShownUntilTheTestsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		r := newReport(&out, false)
		nextLine := func() {
			<-time.After(progressEvery)
			synctest.Wait()
		}
		stop := r.showProgress(3)
		nextLine()
		for _, e := range []result{
			{"start", modulePath + "/actors", ""},
			{"start", modulePath + "/store", ""},
			{"start", modulePath + "/task", ""},
			{"pass", modulePath + "/actors", "TestA"},
			{"skip", modulePath + "/task", ""},
		} {
			r.handle(event{result: e})
		}
		nextLine()
		stop()
		nextLine()
		const want = "Progress: 0 of 3 packages after 15 s, compiling\n" +
			"Progress: 1 of 3 packages after 30 s, testing actors, store\n"
		if out.String() != want {
			t.Errorf("got %q, want %q", &out, want)
		}
	})
}
