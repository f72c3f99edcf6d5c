package store

import (
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/test/simdisk"
)

// The second message arrives while the first is being written, so it fails with the next group.
func TestUnwrittenMessagesAreReportedOnce(t *testing.T) {
	for name, fault := range map[string]error{"full disk": syscall.ENOSPC, "I/O error": syscall.EIO} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var (
					s       *Store
					x       *memIndex
					failing atomic.Bool
					got     []string
				)
				put := func(body string, refs ...Ref) {
					if err := x.put(s, body, nil, refs...); err != nil {
						t.Errorf("append %s: %v", body, err)
					}
				}
				putSecond := sync.OnceFunc(func() { put("second", Ref{1, 3}) })
				s, x = open(t, Options{
					Dir: "d", ReserveBytes: 16 << 10, FS: simdisk.New(),
					OnUnwritten: func(u *Unwritten) { got = append(got, fmt.Sprintf("%s %s %v", u.Key, u.Body, u.Refs)) },
					Fault: func(op Op, _ string) error {
						if op != OpWrite || !failing.Load() {
							return nil
						}
						putSecond()
						return fault
					},
				})
				put("written", Ref{1, 1})
				flush(t, s)
				failing.Store(true)
				x.ack(s, Ref{1, 1}) // puts a record that is not a message into the group
				put("first", Ref{1, 2}, Ref{2, 1})
				synctest.Wait()
				want := []string{"some.key first [{1 2} {2 1}]", "some.key second [{1 3}]"}
				if diff := cmp.Diff(want, got); diff != "" {
					t.Errorf("unwritten messages (-want +got):\n%s", diff)
				}
			})
		})
	}
}
