package testenv

import (
	"net"
	"runtime"
	"strconv"
	"testing"
)

func TestAPortStaysReservedWhileItsServerIsDown(t *testing.T) {
	port, err := FreePort()
	if err != nil {
		t.Fatal(err)
	}
	runtime.GC()
	server, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port))
	if err != nil {
		t.Fatalf("a server cannot use its reserved port: %v", err)
	}
	server.Close()
	if reserve(port) == nil {
		t.Errorf("port %d was reserved twice", port)
	}
}

func TestAPortInUseIsNotReserved(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	if reserve(server.Addr().(*net.TCPAddr).Port) == nil {
		t.Errorf("%s was reserved while a server listens on it", server.Addr())
	}
}
