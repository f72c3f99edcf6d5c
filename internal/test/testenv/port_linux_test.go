package testenv

import (
	"net"
	"os/exec"
	"sync"
	"testing"
)

func TestAPortIsFreeWhileProcessesStart(t *testing.T) {
	// Before it starts its first process, Go checks for pidfd support by forking without ForkLock.
	if err := exec.Command("true").Run(); err != nil {
		t.Fatal(err)
	}
	var starters sync.WaitGroup
	t.Cleanup(starters.Wait)
	for range 4 {
		starters.Go(func() {
			for t.Context().Err() == nil {
				if err := exec.Command("true").Run(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for range 300 {
		address, err := FreeAddress()
		if err != nil {
			t.Fatal(err)
		}
		server, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		server.Close()
	}
}
