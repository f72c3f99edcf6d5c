package simdisk_test

import (
	"errors"
	"os"
	"syscall"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/simdisk"
)

func TestFailedSyncLosesTheWriteUntilItIsRepeated(t *testing.T) {
	disk := simdisk.New()
	disk.WriteFile("f", []byte("a"))
	f, err := disk.Open("f", os.O_RDWR)
	if err != nil {
		t.Fatal(err)
	}
	write := func(text string, off int64) error {
		_, err := f.WriteAt([]byte(text), off)
		return errors.Join(err, f.Sync())
	}
	expect := func(when string, d *simdisk.Disk, want string) {
		t.Helper()
		if got := string(d.ReadFile("f")); got != want {
			t.Errorf("%s: got %q, want %q", when, got, want)
		}
	}
	disk.SetHook(func(op simdisk.Op, _ string) error {
		if op == simdisk.Sync {
			return syscall.EIO
		}
		return nil
	})
	if err := write("b", 1); !errors.Is(err, syscall.EIO) {
		t.Fatalf("got %v, want EIO", err)
	}
	disk.SetHook(nil)
	if err := write("c", 2); err != nil {
		t.Fatal(err)
	}
	expect("after a kill", disk.AfterKill(), "abc")
	expect("after a reboot", disk.AfterReboot(), "a\x00c")
	if err := write("b", 1); err != nil {
		t.Fatal(err)
	}
	expect("after the repeated write", disk.AfterReboot(), "abc")
}
