package requestfaults

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"io"
	"net"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// This file splits AMQP into requests.

const protocolHeader = "AMQP\x00\x00\x09\x01"

// The class and method ids of AMQP 0-9-1.
const (
	basicPublish = 60<<16 | 40
	basicReturn  = 60<<16 | 50
	basicDeliver = 60<<16 | 60
	basicAck     = 60<<16 | 80
)

var (
	taskName      = regexp.MustCompile(`"task": ?"([\w.]+)"`)
	internalQueue = regexp.MustCompile(`^magne\.v1\.[a-z]+`)
)

// command is a method with its content, or a frame of another type.
type command struct {
	channel uint16
	method  uint32
	raw     []byte
	missing int // the bytes of the body that are still to come; -1 before the content's header
}

// args returns the method's arguments, which follow the frame's header and the ids.
func (c *command) args() []byte { return c.raw[11:] }

func shortString(b []byte) (s string, rest []byte) { return string(b[1 : 1+b[0]]), b[1+b[0]:] }

// readCommands calls f for each command, until it returns false or the connection ends.
func readCommands(r *bufio.Reader, f func(*command) bool) {
	incomplete := map[uint16]*command{} // the frames of different channels can alternate
	for {
		frame, err := readSized(r, 3, 8)
		if err != nil {
			return
		}
		channel := binary.BigEndian.Uint16(frame[1:])
		c := cmp.Or(incomplete[channel], &command{channel: channel})
		c.raw = append(c.raw, frame...)
		switch frame[0] {
		case 1:
			c.method = binary.BigEndian.Uint32(frame[7:])
			if c.method == basicPublish || c.method == basicDeliver || c.method == basicReturn {
				c.missing = -1
			}
		case 2:
			c.missing = int(binary.BigEndian.Uint64(frame[11:]))
		case 3:
			c.missing -= len(frame) - 8
		}
		incomplete[channel] = c
		if c.missing == 0 {
			delete(incomplete, channel)
			if !f(c) {
				return
			}
		}
	}
}

type deliveryTag struct {
	channel uint16
	number  uint64
}

// amqpConn is one connection between an instance and the broker.
type amqpConn struct {
	*proxy
	client, server net.Conn

	delivered sync.Map      // the raw delivery for each deliveryTag
	losesAcks atomic.Bool   // until the connection is closed
	muted     atomic.Bool   // the client gets no more answers
	confirmed chan struct{} // receives a value for a confirm while muted; closed with the server's end
}

func serveAMQP(p *proxy, client, server net.Conn) {
	c := &amqpConn{proxy: p, client: client, server: server, confirmed: make(chan struct{}, 1)}
	requests := bufio.NewReader(client)
	if header, _ := requests.Peek(len(protocolHeader)); string(header) != protocolHeader { // an instance also uses AMQP 1.0 with RabbitMQ
		go func() {
			defer client.Close()
			io.Copy(client, server)
		}()
		io.Copy(server, requests)
		return
	}
	io.CopyN(server, requests, int64(len(protocolHeader)))
	go func() {
		defer close(c.confirmed)
		defer client.Close()
		readCommands(bufio.NewReader(server), c.fromServer)
	}()
	readCommands(requests, c.fromClient)
}

func (c *amqpConn) fromServer(m *command) bool {
	if m.method == basicDeliver {
		_, rest := shortString(m.args())
		c.delivered.Store(deliveryTag{m.channel, binary.BigEndian.Uint64(rest)}, m.raw)
	}
	if !c.muted.Load() {
		c.client.Write(m.raw)
	} else if m.method == basicAck && len(c.confirmed) == 0 {
		c.confirmed <- struct{}{}
	}
	return true
}

func (c *amqpConn) fromClient(m *command) bool {
	if m.method == basicAck && c.losesAcks.Load() {
		return true
	}
	r := c.describe(m)
	plan := c.site.plan.Load()
	counted, fails := plan.see(r)
	switch {
	case fails && r.kind == ack && plan.fault.late(): // the broker redelivers the message when the connection ends
		c.losesAcks.Store(true)
		plan.hold(func() { c.client.Close() })
	case fails:
		c.muted.Store(true)
		plan.inject(c.proxy, c.client, func() { c.sendMuted(m) })
		return false
	default:
		c.server.Write(m.raw)
		if counted {
			plan.passed(r)
		}
	}
	return true
}

// sendMuted publishes a message, and gives the broker a moment to confirm it. Not every channel has confirms.
func (c *amqpConn) sendMuted(m *command) {
	c.server.Write(m.raw)
	select {
	case <-c.confirmed:
	case <-time.After(time.Second):
	}
}

// describe names a publication after its destination, and an ack after the task of its message.
func (c *amqpConn) describe(m *command) request {
	switch m.method {
	case basicPublish:
		exchange, rest := shortString(m.args()[2:])
		key, _ := shortString(rest)
		to := cmp.Or(exchange, key)
		return request{kind: publish, name: "publish to " + cmp.Or(strings.TrimPrefix(internalQueue.FindString(to), "magne.v1."), to), raw: m.raw}
	case basicAck:
		if raw, ok := c.delivered.LoadAndDelete(deliveryTag{m.channel, binary.BigEndian.Uint64(m.args())}); ok {
			r := request{kind: ack, name: "ack", raw: raw.([]byte)}
			if found := taskName.FindSubmatch(r.raw); found != nil {
				r.name += " " + string(found[1])
			}
			return r
		}
	}
	return request{}
}
