package process

import (
	"testing"
	"time"
)

func TestMarksAreFewWhileNothingIsPrinted(t *testing.T) {
	var m marks
	now := time.Now()
	count := func(tasks int, each time.Duration) (n int) {
		for range tasks {
			if now = now.Add(each); m.forTask("id", now) != "" {
				n++
			}
		}
		return n
	}
	if got := count(1000, time.Microsecond); got != silentTasks {
		t.Errorf("short tasks: got %d marks, want %d", got, silentTasks)
	}
	if got := count(1000, markEvery); got != 1000 {
		t.Errorf("longer tasks: got %d marks, want 1000", got)
	}
	m.printed("")
	const id = "a/1 \"%\n"
	if got := m.printed(m.forTask(id, now)); got != id {
		t.Errorf("after a line: got the id %q, want %q", got, id)
	}
}
