package engine_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/store"
)

// twoQueues returns a closed directory with 1 message in the queue first, and 3 in the queue work.
func twoQueues(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	e := open(t, engine.Options{Dir: dir})
	c := connect(t, e)
	c.declare("first", nil)
	c.declare("work", nil)
	c.publish("first", "a")
	c.publish("work", "b", "c", "d")
	c.confirmed()
	c.close()
	c.must(e.Close())
	return dir
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func writeFile(t *testing.T, path string, data []byte) {
	t.Helper()
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
}

func deleteWork(t *testing.T, dir string) {
	t.Helper()
	e := open(t, engine.Options{Dir: dir})
	c := connect(t, e)
	_, err := e.DeleteQueue(c.owner, "work", false, false)
	c.must(err)
	c.declare("work", nil)
	c.close()
	c.must(e.Close())
}

func TestFsckCountsWhatTheNextStartKeeps(t *testing.T) {
	flipBit := func(at func(data []byte) int) func(*testing.T, string) {
		return func(t *testing.T, journal string) {
			data := readFile(t, journal)
			data[at(data)] ^= 1
			writeFile(t, journal, data)
		}
	}
	work := func(data []byte) int { return bytes.Index(data, []byte("q/work")) }
	for name, c := range map[string]struct {
		change         func(t *testing.T, journal string)
		live, orphaned int
	}{
		"intact":         {func(*testing.T, string) {}, 4, 0},
		"damaged record": {flipBit(work), 1, 3},
		"damaged header": {flipBit(func([]byte) int { return 0 }), 0, 4},
		"truncated journal": {func(t *testing.T, journal string) {
			data := readFile(t, journal)
			writeFile(t, journal, data[:work(data)])
		}, 1, 3},
		"deleted journal": {func(t *testing.T, journal string) {
			if err := os.Remove(journal); err != nil {
				t.Fatal(err)
			}
		}, 0, 4},
		"deleted queue": {func(t *testing.T, journal string) { deleteWork(t, filepath.Dir(journal)) }, 1, 0},
		"crash before the acks of a deleted queue": {func(t *testing.T, journal string) {
			segment := filepath.Join(filepath.Dir(journal), "0000000001.seg")
			before := readFile(t, segment)
			deleteWork(t, filepath.Dir(journal))
			writeFile(t, segment, before)
		}, 1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			dir := twoQueues(t)
			c.change(t, filepath.Join(dir, "journal"))
			for i, check := range []func(string, store.QueueNames) (store.Report, error){store.Fsck, store.Repair, store.Fsck} {
				if r, err := check(dir, engine.QueueNames); err != nil || r.Live != c.live || r.Orphaned != c.orphaned {
					t.Errorf("check %d: got %+v, %v, want %d live and %d orphaned", i, r, err, c.live, c.orphaned)
				}
			}
			if got := open(t, engine.Options{Dir: dir}).Stats().Ready; got != c.live {
				t.Errorf("got %d messages after the start, want %d", got, c.live)
			}
		})
	}
}
