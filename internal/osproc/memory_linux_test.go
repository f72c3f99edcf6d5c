//go:build !portable

package osproc_test

import (
	"os"
	"testing"

	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func TestSharedPagesAreCountedOnce(t *testing.T) {
	python := testenv.Program(t, "python3")
	if _, err := os.Stat("/proc/self/smaps_rollup"); err != nil {
		t.Skip("not applicable: this kernel does not report shared pages")
	}
	const script = `
import os, signal, sys
model = b"x" * (100 << 20)
ready, done = os.pipe()
for _ in range(4):
    if os.fork() == 0:
        own = b"y" * (int(sys.argv[1]) << 20)
        os.write(done, b".")
        signal.pause()
    os.read(ready, 1)
print("up", flush=True)
signal.pause()
`
	for own, want := range map[string]int64{"0": 100, "25": 200} {
		p, l := shell(t, newHost(t, osproc.Options{}), `exec "$PYTHON" -c "$SCRIPT" `+own, func(s *osproc.Spec) {
			s.Env = append(s.Env, "PYTHON="+python, "SCRIPT="+script)
		})
		l.wait(t, "up")
		if got, err := p.TreeRSS(); err != nil || got>>20 < want || got>>20 > want+60 {
			t.Errorf("four children with %s MiB of their own: got %d MiB and %v, want a little more than %d", own, got>>20, err, want)
		}
	}
}
