package main

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/magne-actors/magne-actors/internal/chans"
)

// cutKind says when a connection is closed, relative to a request.
type cutKind string

const (
	lostRequest cutKind = "lost"       // the request does not arrive
	lostAnswer  cutKind = "unanswered" // it arrives, but its answer does not
	afterAnswer cutKind = "answered"   // the connection closes between its answer and the next request
	outage      cutKind = "outage"     // like lostAnswer, but all connections close, and no new one succeeds
)

// request is the nth request with a name, among those of all connections of a command.
type request struct {
	name string
	n    int
}

// cut is one way to interrupt a command. The zero value does not interrupt it.
type cut struct {
	request
	kind cutKind
}

func (c cut) String() string { return fmt.Sprintf("%s %d %s", c.name, c.n, c.kind) }

// amqpRequests names the methods that count as requests, by class id and method id.
var amqpRequests = map[[2]uint16]string{
	{10, 40}: "connection.open", {10, 50}: "connection.close", {20, 10}: "channel.open", {20, 40}: "channel.close",
	{40, 10}: "exchange.declare", {40, 30}: "exchange.bind", {85, 10}: "confirm.select",
	{50, 10}: "queue.declare", {50, 20}: "queue.bind", {50, 30}: "queue.purge", {50, 40}: "queue.delete",
	{60, 10}: "basic.qos", {60, 20}: "basic.consume", {60, 30}: "basic.cancel", {60, 40}: "basic.publish",
	{60, 70}: "basic.get", {60, 80}: "basic.ack", {60, 90}: "basic.reject", {60, 120}: "basic.nack",
}

// cutter relays the connections of one run of a command, notes its requests, and carries out a cut.
type cutter struct {
	cut       cut
	closed    chan struct{} // closed when the cut has happened
	noticed   chan struct{} // closed when the connection of the cut has ended on both sides
	confirmed chan struct{} // has an element after a confirm of the broker
	once      sync.Once

	mu       sync.Mutex
	requests []request
	counts   map[string]int
	conns    []net.Conn
	down     bool
}

func newCutter(c cut) *cutter {
	return &cutter{cut: c, closed: make(chan struct{}), noticed: make(chan struct{}), confirmed: make(chan struct{}, 1), counts: map[string]int{}}
}

// nextFunc reads the next piece of a client's stream. name is empty unless the piece begins a request.
type nextFunc func(*bufio.Reader) (name string, piece []byte, err error)

func nextFrame(r *bufio.Reader) (name string, frame []byte, err error) {
	const headerSize, methodFrame = 7, 1
	header, err := r.Peek(headerSize)
	if err != nil {
		return "", nil, err
	}
	size := len("AMQP0091")
	if !bytes.HasPrefix(header, []byte("AMQP")) {
		size = headerSize + int(binary.BigEndian.Uint32(header[3:])) + 1
	}
	frame = make([]byte, size)
	if _, err = io.ReadFull(r, frame); err == nil && frame[0] == methodFrame {
		name = amqpRequests[[2]uint16{binary.BigEndian.Uint16(frame[headerSize:]), binary.BigEndian.Uint16(frame[headerSize+2:])}]
	}
	return name, frame, err
}

func nextHTTPRequest(r *bufio.Reader) (name string, text []byte, err error) {
	req, err := http.ReadRequest(r)
	if err != nil {
		return "", nil, err
	}
	var b bytes.Buffer
	err = req.Write(&b)
	return req.Method, b.Bytes(), err
}

func (c *cutter) relay(client, server net.Conn, next nextFunc) {
	if !c.admit(client) {
		return
	}
	isCut := false
	defer func() {
		if isCut {
			close(c.noticed)
		}
	}()
	var cutsAtAnswer atomic.Bool
	// Goroutines: ends with the connection.
	go c.relayAnswers(client, server, &cutsAtAnswer)
	for r := bufio.NewReader(client); ; {
		name, piece, err := next(r)
		if err != nil {
			return
		}
		if name != "" && c.note(name) == c.cut.request {
			isCut = true
			if c.cut.kind == lostRequest {
				c.close(client)
				return
			}
			cutsAtAnswer.Store(true)
		}
		if _, err := server.Write(piece); err != nil {
			return
		}
	}
}

func (c *cutter) relayAnswers(client, server net.Conn, cutsAtAnswer *atomic.Bool) {
	defer server.Close()
	defer closeWrite(client)
	basicAck := []byte{0, 60, 0, 80}
	for b := make([]byte, 32<<10); ; {
		n, err := server.Read(b)
		cuts := cutsAtAnswer.Load()
		if !cuts || c.cut.kind == afterAnswer {
			_, _ = client.Write(b[:n])
		}
		if cuts {
			c.close(client)
		}
		if cuts || err != nil {
			return
		}
		if bytes.Contains(b[:n], basicAck) {
			select {
			case c.confirmed <- struct{}{}:
			default:
			}
		}
	}
}

// closeWrite ends the client's input. The client then closes the connection, which shows that it has noticed.
func closeWrite(client net.Conn) {
	if half, ok := client.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
	}
}

func (c *cutter) admit(client net.Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conns = append(c.conns, client)
	return !c.down
}

func (c *cutter) note(name string) request {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[name]++
	r := request{name, c.counts[name]}
	c.requests = append(c.requests, r)
	return r
}

func (c *cutter) close(client net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.once.Do(func() { close(c.closed) })
	closeWrite(client)
	if c.cut.kind == outage {
		c.down = true
		for _, other := range c.conns {
			_ = other.Close()
		}
	}
}

// cuts returns the cuts for the requests that were noted. It takes all that log in or change something. Of the others
// with the same name, it takes the first few and the last, because a command that reads the delay queues makes hundreds.
func (c *cutter) cuts(few int) (all []cut) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.requests {
		last := r.n == c.counts[r.name]
		var kinds []cutKind
		switch {
		case slices.Contains([]string{"basic.publish", "queue.purge", "queue.delete"}, r.name):
			kinds = []cutKind{lostRequest, lostAnswer, afterAnswer}
			if last {
				kinds = append(kinds, outage)
			}
		case slices.Contains([]string{"basic.ack", "basic.nack", "basic.reject"}, r.name): // these have no answer
			kinds = []cutKind{lostRequest}
		case !strings.Contains(r.name, "."): // each HTTP request has its own connection
			kinds = []cutKind{lostRequest, lostAnswer, outage}
		case r.name == "connection.open", r.n <= few, last:
			kinds = []cutKind{afterAnswer}
		}
		for _, kind := range kinds {
			all = append(all, cut{r, kind})
		}
	}
	return all
}

// pacedLines is the input of a slow producer: each further line follows a confirm, or the cut.
type pacedLines struct {
	cutter *cutter
	lines  []string
	read   int
}

func (p *pacedLines) Read(b []byte) (int, error) {
	if p.read == len(p.lines) {
		return 0, io.EOF
	}
	if p.read > 0 {
		select {
		case <-p.cutter.confirmed:
		case <-p.cutter.noticed:
		}
	}
	p.read++
	return copy(b, p.lines[p.read-1]), nil
}

func (c *cutter) hasCut() bool { return chans.IsClosed(c.closed) }
