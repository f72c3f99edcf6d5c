package store

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
)

// TestFilesTakenAway checks that no message is confirmed while the files are missing from the
// directory.
func TestFilesTakenAway(t *testing.T) {
	for name, take := range map[string]func(dir, aside string) error{
		"moved": os.Rename,
		"replaced": func(dir, aside string) error {
			return errors.Join(os.Rename(dir, aside), os.CopyFS(dir, os.DirFS(aside)))
		},
		"one file": func(dir, aside string) error {
			return errors.Join(os.Mkdir(aside, 0o700), os.Rename(filepath.Join(dir, journalName), filepath.Join(aside, journalName)))
		},
	} {
		test := func(t *testing.T) {
			root := t.TempDir()
			dir, aside := filepath.Join(root, "data"), filepath.Join(root, "aside")
			o := Options{Dir: dir, ReserveBytes: 1}
			told := changes(&o)
			s, x := open(t, o)
			put := func(body string, seq uint64) error {
				stored := make(chan error, 1)
				if err := x.put(s, body, waiterFunc(func(err error) { stored <- err }), Ref{1, seq}); err != nil {
					return err
				}
				return <-stored
			}
			if err := errors.Join(put("before", 1), put("done", 2), s.PutMeta("key", nil, nil)); err != nil {
				t.Fatal(err)
			}
			flush(t, s)
			if err := take(dir, aside); err != nil {
				t.Fatal(err)
			}
			if err := put("meanwhile", 3); !errors.Is(err, ErrMissing) {
				t.Errorf("a message without a file: %v", err)
			}
			x.ack(s, Ref{1, 3})
			if err := <-told; !errors.Is(err, ErrMissing) {
				t.Errorf("told %v", err)
			}
			var m Record
			if err := s.Read(x.live[Ref{1, 1}].loc, &m); err != nil || string(m.Body) != "before" {
				t.Errorf("what was there reads as %q, %v", m.Body, err)
			}
			x.ack(s, Ref{1, 2})
			if err := s.DeleteMeta("key", nil); err != nil {
				t.Errorf("deletions go on: %v", err)
			}
			flush(t, s)
			if name != "moved" {
				return
			}
			if err := os.Rename(aside, dir); err != nil {
				t.Fatal(err)
			}
			if err := <-told; err != nil { // noticed by the periodic check
				t.Errorf("back, and told %v", err)
			}
			if err := put("after", 4); err != nil {
				t.Errorf("a message when the files are back: %v", err)
			}
			closeStore(t, s)
			_, x = open(t, Options{Dir: dir})
			if len(x.live) != 2 || x.live[Ref{1, 1}].body != "before" || x.live[Ref{1, 4}].body != "after" || len(x.meta) != 0 {
				t.Errorf("after reopening: %v, %v", x.live, x.meta)
			}
		}
		// In real time, the periodic check could notice the loss before the write does.
		t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
	}
}
