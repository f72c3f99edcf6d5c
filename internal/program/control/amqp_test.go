package control

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"testing"
)

// TestDialBroker: bytes go both ways, and either end ends the other.
func TestDialBroker(t *testing.T) {
	inside := make(chan net.Conn, 1)
	c := Client{Socket: start(t, Source{Tree: sampleTree, DialBroker: func(context.Context) (net.Conn, error) {
		near, far := net.Pipe()
		inside <- far
		return near, nil
	}})}
	for _, first := range []string{"client", "broker"} {
		client, err := c.DialBroker(t.Context(), "tcp", "of no use")
		if err != nil {
			t.Fatal(err)
		}
		broker := <-inside
		for from, to := range map[net.Conn]net.Conn{client: broker, broker: client} {
			got := make([]byte, 4)
			if _, err := from.Write([]byte("AMQP")); err != nil {
				t.Fatal(err)
			}
			if _, err := io.ReadFull(to, got); err != nil || string(got) != "AMQP" {
				t.Errorf(`got %q, %v, want "AMQP"`, got, err)
			}
		}
		ends, other := client, broker
		if first == "broker" {
			ends, other = broker, client
		}
		_ = ends.Close()
		if _, err := other.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("the %s has hung up: the other end gets %v", first, err)
		}
		_ = other.Close()
	}
}

// TestDialNoBroker: the token opens no connection with the broker, and not every instance has
// one.
func TestDialNoBroker(t *testing.T) {
	if _, err := (Client{Socket: start(t, Source{Tree: sampleTree})}).DialBroker(t.Context(), "", ""); !errors.Is(err, ErrNotOffered) {
		t.Errorf("without a broker: got %v", err)
	}
	if _, err := (Client{Socket: t.TempDir() + "/none"}).DialBroker(t.Context(), "", ""); !errors.Is(err, ErrUnreachable) {
		t.Errorf("without an instance: got %v", err)
	}
	address, _ := overTCP(t, TCP{Address: "127.0.0.1:0", Token: token}, Source{Tree: sampleTree, DialBroker: func(context.Context) (net.Conn, error) {
		t.Error("a connection by TCP")
		return nil, io.EOF
	}})
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+"/v1/broker/amqp", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header = http.Header{"Authorization": {"Bearer " + token}, "Connection": {"Upgrade"}, "Upgrade": {protocol}}
	resp, err := new(http.Transport).RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusNotImplemented {
		t.Errorf("by TCP: got %s", resp.Status)
	}
}
