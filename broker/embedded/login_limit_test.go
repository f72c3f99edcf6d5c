package embedded

import (
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

// remoteConn is an in-process connection that seems to come from another machine.
type remoteConn struct {
	net.Conn
	ip string
}

func (c remoteConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.ip), Port: 1} }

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
			_, err := amqp091.Open(client, amqp091.Config{Vhost: "/", SASL: []amqp091.Authentication{&amqp091.PlainAuth{Username: "ann", Password: password}}})
			if (err == nil) != (password == "right") {
				t.Errorf("password %s: got %v", password, err)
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
