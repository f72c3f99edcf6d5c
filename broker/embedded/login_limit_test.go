package embedded

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// remoteConn is an in-process connection that seems to come from another machine.
type remoteConn struct {
	net.Conn
	ip string
}

func (c remoteConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.ip), Port: 1} }

// tryPassword logs in as ann, and reads no further than the broker's answer.
func tryPassword(t *testing.T, c net.Conn, password string) (accepted bool) {
	t.Helper()
	sized := func(s string) string { return string(binary.BigEndian.AppendUint32(nil, uint32(len(s)))) + s }
	properties := sized("\x0ccapabilitiesF" + sized("\x1cauthentication_failure_closet\x01"))
	startOk := "\x00\x0a\x00\x0b" + properties + "\x05PLAIN" + sized("\x00ann\x00"+password) + "\x05en_US"
	if _, err := io.WriteString(c, "AMQP\x00\x00\x09\x01\x01\x00\x00"+sized(startOk)+"\xce"); err != nil {
		t.Fatal(err)
	}
	var payload []byte
	for range 2 { // connection.start, and then connection.tune or connection.close
		var header [7]byte
		if _, err := io.ReadFull(c, header[:]); err != nil {
			t.Fatal(err)
		}
		payload = make([]byte, binary.BigEndian.Uint32(header[3:])+1)
		if _, err := io.ReadFull(c, payload); err != nil {
			t.Fatal(err)
		}
	}
	const tune = 30
	return payload[3] == tune
}

func TestFailedLoginsAreSlowedDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, err := Open(Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()
		b.auth = newAuthenticator(map[string]Hash{"ann": "hash"})
		b.auth.matches = func(_ Hash, password string) bool { return password == "right" }
		// login disconnects as soon as it has the answer, and returns how long that took.
		login := func(ip, password string) time.Duration {
			client, server := newPipe()
			defer client.Close()
			if err := b.start(remoteConn{server, ip}, nil); err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			if accepted := tryPassword(t, client, password); accepted != (password == "right") {
				t.Errorf("password %s: got accepted %v", password, accepted)
			}
			return time.Since(began)
		}
		var guessing, repeating time.Duration
		for i := range 26 {
			repeating += login("192.0.2.2", "old")
			guessing += login("192.0.2.1", fmt.Sprint("wrong", i))
		}
		if guessing != 20*time.Second || repeating != 0 {
			t.Errorf("got %v for 26 wrong passwords and %v for the same one 26 times, want 20s and 0s", guessing, repeating)
		}
		if other, same := login("192.0.2.3", "right"), login("192.0.2.1", "right"); other != 0 || same != time.Second {
			t.Errorf("the right password took %v from another address and %v from the same, want 0s and 1s", other, same)
		}
	})
}
