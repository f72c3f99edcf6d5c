package runcmd

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
)

// TestUnread: who writes waits for no reader, who reads again is told what is missing, and
// the end gets the rest.
func TestUnread(t *testing.T) {
	read, write := io.Pipe()
	u := newUnread(write, func(out io.Writer, lines int) { fmt.Fprintf(out, "%d missing\n", lines) })
	line := strings.Repeat("x", 1<<20-1) + "\n"
	const lines = 20
	for range lines {
		if n, err := io.WriteString(u, line); n != len(line) || err != nil {
			t.Fatalf("write: got %d, %v", n, err)
		}
	}
	text := make(chan string)
	go func() {
		all, _ := io.ReadAll(read)
		text <- string(all)
	}()
	// The fake clock does not advance while close waits for a goroutine outside of synctest, so a busy
	// machine cannot exceed unreadWait.
	synctest.Test(t, func(*testing.T) { u.close() })
	_ = write.Close()
	got := <-text
	whole := strings.Count(got, line)
	// If the first lines are taken from the buffer late, there are two notices.
	missing := 0
	for notice := range strings.Lines(strings.ReplaceAll(got, line, "")) {
		var n int
		if _, err := fmt.Sscanf(notice, "%d missing\n", &n); err != nil {
			t.Fatalf("got %.40q, want a notice of missing lines", notice)
		}
		missing += n
	}
	if whole == 0 || missing == 0 || whole+missing != lines {
		t.Errorf("got %d lines and %d missing ones, want some of each and %d in all", whole, missing, lines)
	}
}

// TestUnreadByNobody: what a reader that is gone has not got is missing, and that is said to
// the next one.
func TestUnreadByNobody(t *testing.T) {
	out := &away{told: make(chan string)}
	u := newUnread(out, func(out io.Writer, lines int) { fmt.Fprintf(out, "%d missing\n", lines) })
	for _, c := range []struct{ line, want string }{{"a\n", ""}, {"b\n", ""}, {"c\n", "c\n2 missing\n"}} {
		_, _ = io.WriteString(u, c.line)
		if got := <-out.told; got != c.want {
			t.Errorf("after %q: got %q, want %q", c.line, got, c.want)
		}
	}
	u.close()
}

// away is a writer whose reader comes for the third line.
type away struct {
	writes int
	told   chan string
}

func (a *away) Write(b []byte) (int, error) {
	a.writes++
	if a.writes < 3 {
		a.told <- ""
		return 0, errors.New("broken pipe")
	}
	a.told <- string(b)
	return len(b), nil
}
