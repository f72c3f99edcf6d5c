package crashlog

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func open(dir string) *Log { return Open(dir, slog.New(slog.DiscardHandler)) }

// crash releases the file as the end of the process would.
func (l *Log) crash() { _ = l.file.Close() }

func Example() {
	dir, _ := os.MkdirTemp("", "crashlog")
	defer os.RemoveAll(dir)
	l := open(dir)
	l.Begin(7)
	l.crash()

	l = open(dir)
	defer l.Close()
	fmt.Println(l.Find(7).Crashes, l.Find(7).Alone)
	// Output: 1 1
}

func TestWhatCountsAsACrash(t *testing.T) {
	for name, c := range map[string]struct {
		do             func(*Log)
		crashes, alone uint16
	}{
		"beside a job without a key": {func(l *Log) { l.Begin(0); l.Begin(7); l.crash() }, 1, 0},
		"beside a later job":         {func(l *Log) { l.Begin(7); l.Begin(0); l.crash() }, 1, 0},
		"after the other has ended":  {func(l *Log) { l.Begin(0); l.Begin(7); l.End(nil, true); l.crash() }, 1, 1},
		"after the job has ended":    {func(l *Log) { l.End(l.Begin(7), true); l.crash() }, 0, 0},
		"after a shutdown has begun": {func(l *Log) { l.Begin(7); l.Close() }, 0, 0},
		"the process is alive":       {func(l *Log) { l.Begin(7) }, 0, 0},
	} {
		dir := t.TempDir()
		first := open(dir)
		c.do(first)
		open(dir).Close() // a clean run in between forgets nothing
		last := open(dir)
		if h := last.Find(7); h.Crashes != c.crashes || h.Alone != c.alone {
			t.Errorf("%s: got %+v, want %d crashes and %d alone", name, h, c.crashes, c.alone)
		}
		first.Close()
		last.Close()
	}
}

func TestJobsWithoutAKeyWriteNothing(t *testing.T) {
	dir := t.TempDir()
	l := open(dir)
	l.End(l.Begin(0), true)
	if files, _ := os.ReadDir(dir); len(files) > 0 {
		t.Errorf("got the files %v, want none", files)
	}
}

func TestAJobThatFinishesLosesItsCrashes(t *testing.T) {
	for finished, want := range map[bool]uint16{true: 0, false: 1} {
		dir := t.TempDir()
		l := open(dir)
		l.Begin(7)
		l.crash()

		l = open(dir)
		l.End(l.Begin(7), finished)
		if got := l.Find(7).Crashes; got != want {
			t.Errorf("finished %v: got %d crashes, want %d", finished, got, want)
		}
		l.crash()

		l = open(dir)
		if got := l.Find(7); got.Crashes != want || got.Alone != want {
			t.Errorf("finished %v, in the next process: got %+v, want %d crashes", finished, got, want)
		}
		l.Close()
	}
}

func TestCrashesExpireAWeekAfterTheLastStart(t *testing.T) {
	const week = 7 * 24 * time.Hour
	started := time.Unix(1_000_000, 0)
	records := []record{{Key: 7, History: History{Crashes: 2, Started: started.UnixNano()}}}
	for age, want := range map[time.Duration]uint16{week - time.Second: 2, week + time.Second: 0} {
		if all, _ := merge(records, started.Add(age)); all[7].Crashes != want {
			t.Errorf("after %v: got %d crashes, want %d", age, all[7].Crashes, want)
		}
	}
}

func TestADirectoryLastsOnceItsCreatorHasEnded(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	creator := open(dir)
	replica := open(dir)
	defer replica.Close()
	creator.Close()
	successor := open(dir)
	defer successor.Close()
	got := [3]bool{creator.Lasting(), replica.Lasting(), successor.Lasting()}
	if want := [3]bool{false, false, true}; got != want {
		t.Errorf("for the creator, a replica beside it and its successor: got %v, want %v", got, want)
	}
}

func TestALogThatCannotBeWrittenDoesNotLast(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "file") // permissions would not stop root
	if err := os.WriteFile(dir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if open(dir).Lasting() {
		t.Error("got a lasting log, want none")
	}
}
