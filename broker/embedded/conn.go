package embedded

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// The states of a connection. The state only moves forward, except that it can alternate between
// running and blocked.
const (
	stateOpening int32 = iota
	stateRunning
	stateBlocked // not read until the alarm that blocks publishers clears
	stateClosing // either side has sent connection.close
)

// closeWait is how long a client may take to reply to connection.close, and to close its socket after
// connection.close-ok.
const closeWait = 2 * time.Second

// conn is a client connection. It has two goroutines: the reader (conn.run) handles the client's
// frames, and the writer (sendBuffer.run) writes to the socket. The reader holds mu while it handles
// a frame, so the consumer timeout loop, Close and Faults act only between frames.
type conn struct {
	b    *Broker
	id   uint64
	nc   net.Conn
	log  *slog.Logger
	out  *sendBuffer
	in   *wire.Reader
	read atomic.Uint64 // number of socket reads that returned data
	busy atomic.Bool   // the reader is doing something other than reading the socket

	stopping atomic.Bool // a shutdown is about to close the connection, so it gets no more deliveries

	pending bool // counted in b.pending; protected by b.mu

	since time.Time
	state atomic.Int32
	user  string // this and the next five fields are set during the handshake
	name  string
	caps  capabilities

	frameMax   uint32
	channelMax int
	heartbeat  *heartbeat

	mu           sync.Mutex
	parser       wire.Parser
	owner        *engine.Owner
	channels     map[uint16]*channel
	partialBytes int  // body bytes held for partly received messages
	throttled    bool // the client has published while publishers are blocked

	open      atomic.Int32  // number of open channels
	stop      chan struct{} // closed when the connection is about to end
	ended     bool          // stop has been closed; protected by mu
	killTimer *time.Timer   // closes the socket if closing takes too long; protected by mu
}

func newConn(b *Broker, nc net.Conn) *conn {
	c := &conn{
		b: b, nc: nc, since: time.Now(), out: newSendBuffer(b.o.Limits.BufferBytes),
		channels: map[uint16]*channel{}, stop: make(chan struct{}),
		log: b.log.With("remote", remote(nc)),
	}
	c.in = wire.NewReader(countingReader{c})
	return c
}

// countingReader counts the reads that return data, so that the heartbeat check can tell that the
// client is alive.
type countingReader struct{ c *conn }

func (r countingReader) Read(p []byte) (int, error) {
	n, err := r.c.nc.Read(p)
	if n > 0 {
		r.c.read.Add(1)
	}
	return n, err
}

// run serves the connection until it ends, and then releases all its resources.
func (c *conn) run() {
	var writer sync.WaitGroup
	// Goroutines: the connection's writer. It ends after c.out.end, and run waits for it.
	writer.Go(func() {
		if err := c.out.run(c.nc, c.writeTimeout); err != nil {
			c.drop() // wakes the reader, wherever it is blocked
		}
	})
	err := c.handshake()
	if err == nil {
		c.log.Debug("connection opened", "user", c.user, "name", c.name)
		err = c.serve()
	}
	c.finish(err)
	c.out.end()
	writer.Wait()
	if f, _ := failureOf(err); err == nil || f != nil {
		c.linger()
	}
	c.killTimer.Stop()
	c.nc.Close()
}

// writeTimeout returns the timeout for one write. It is short while the connection is closing, so
// that a client that does not read cannot delay the close.
func (c *conn) writeTimeout() time.Duration {
	if c.state.Load() == stateClosing {
		return closeWait
	}
	return c.b.o.Limits.Write
}

// serve reads and handles frames until the connection must be closed. It returns nil if both sides
// completed the close handshake.
func (c *conn) serve() error {
	c.busy.Store(true)
	for {
		c.out.waitForRoom()
		if err := c.throttle(); err != nil {
			return err
		}
		c.busy.Store(false)
		f, err := c.in.ReadFrame()
		c.busy.Store(true) // handling the frame may wait for the disk or for dead-lettering
		if err != nil {
			return err
		}
		done, err := c.frame(f)
		if done || err != nil {
			return err
		}
	}
}

// errClosed ends serve when the client has sent connection.close or connection.close-ok.
var errClosed = errors.New("embedded: connection closed")

// frame handles one frame and reports whether the connection is finished.
func (c *conn) frame(f wire.Frame) (done bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f.Channel == 0 {
		err = c.frame0(f)
	} else if c.state.Load() != stateClosing {
		err = c.channelFrame(f)
	}
	if errors.Is(err, errClosed) {
		return true, nil
	}
	if err == nil {
		return false, nil
	}
	fail, internal := failureOf(err)
	if fail == nil {
		return false, err
	}
	if internal {
		c.log.Error("internal error", "err", err)
	}
	c.fail(fail)
	return false, nil
}

// frame0 handles a frame on channel 0, which carries heartbeats and the methods of the connection
// class.
func (c *conn) frame0(f wire.Frame) error {
	closing := c.state.Load() == stateClosing
	switch f.Type {
	case wire.FrameHeartbeat:
		return nil
	case wire.FrameMethod:
	default:
		if closing {
			return nil
		}
		return failf(wire.CodeUnexpectedFrame, "type %d on channel 0", f.Type)
	}
	m, err := wire.ParseMethod(f.Payload)
	if err != nil {
		if closing {
			return nil
		}
		return atMethod(err, f.Payload)
	}
	switch m.(type) {
	case *wire.ConnectionClose:
		c.closeChannels()
		c.owner.Close()
		c.state.Store(stateClosing)
		c.out.method(0, &wire.ConnectionCloseOk{})
		return errClosed
	case *wire.ConnectionCloseOk:
		if closing {
			return errClosed
		}
	}
	if closing {
		return nil
	}
	if _, ok := m.(*wire.ConnectionUpdateSecret); ok {
		return failf(wire.CodeNotAllowed, "New secret was refused by one of the backends").withMethod(m)
	}
	return failf(wire.CodeChannelError, "unexpected method in connection state running").withMethod(m)
}

// fail logs an AMQP error and closes the connection with it. The caller must hold mu.
func (c *conn) fail(f *failure) {
	if c.state.Load() == stateClosing {
		return
	}
	c.log.Warn("connection closed with an error", "user", c.user, "err", f)
	c.close(f)
}

// close sends connection.close. From then on, the broker accepts only the client's reply. The caller
// must hold mu.
func (c *conn) close(f *failure) {
	c.closeChannels()
	c.owner.Close() // delete exclusive queues before the client sees the close
	c.state.Store(stateClosing)
	c.out.method(0, f.closeConnection())
	c.endLocked()
	c.setCloseDeadline()
}

// forceClose closes the connection from a goroutine other than its reader. It reports false if the
// connection is already ending.
func (c *conn) forceClose(f *failure) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.ended || c.state.Load() == stateClosing:
		return false
	case c.state.Load() == stateOpening:
		c.endLocked()
		c.nc.Close()
	default:
		c.close(f)
	}
	return true
}

// drop closes the socket without sending connection.close. It reports false if the connection was
// already ending.
func (c *conn) drop() bool {
	wasOpen := true
	select {
	case <-c.stop: // checked first, because closing the socket makes the reader end the connection
		wasOpen = false
	default:
	}
	c.nc.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endLocked()
	return wasOpen
}

func (c *conn) endLocked() {
	if !c.ended {
		c.ended = true
		close(c.stop)
		c.killTimer = time.AfterFunc(2*closeWait, func() { c.nc.Close() })
	}
}

func (c *conn) closeChannels() {
	for _, ch := range c.channels {
		ch.end()
	}
	clear(c.channels)
	c.open.Store(0)
	c.partialBytes = 0
}

// finish cleans up after the reader has stopped with err. It tells the client about a protocol error,
// and releases the client's channels and exclusive queues.
func (c *conn) finish(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	opened := c.owner != nil
	if f, _ := failureOf(err); err != nil && f != nil && opened {
		c.fail(f) // malformed frame: the client's close-ok cannot be read
	}
	if opened {
		clean := err == nil || c.state.Load() == stateClosing
		c.closeChannels()
		c.owner.Close()
		c.heartbeat.stop()
		switch {
		case clean:
			c.log.Debug("connection closed", "user", c.user)
		case errors.Is(err, io.EOF) && !c.heartbeat.missed(): // many clients exit without closing, so do not warn
			c.log.Info("connection lost", "user", c.user, "err", c.reason(err))
		default:
			c.log.Warn("connection lost", "user", c.user, "err", c.reason(err))
		}
	}
	c.state.Store(stateClosing)
	c.endLocked()
	c.setCloseDeadline()
}

// setCloseDeadline gives the client closeWait to read the last frames and reply. The error is
// ignored: it means that the socket is already closed, so there is nothing to wait for.
func (c *conn) setCloseDeadline() {
	_ = c.nc.SetReadDeadline(time.Now().Add(closeWait))
}

// reason describes for the log why the connection was lost.
func (c *conn) reason(err error) string {
	switch {
	case c.heartbeat.missed():
		return "missed heartbeats from client"
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return "client unexpectedly closed the connection"
	}
	return err.Error()
}

// linger discards input until the client closes its side. Closing a socket that has unread input
// resets the connection, and the client could then lose the last frames sent to it.
func (c *conn) linger() {
	if w, ok := c.nc.(interface{ CloseWrite() error }); ok {
		if w.CloseWrite() != nil {
			return
		}
	}
	_, _ = io.Copy(io.Discard, c.nc) // ends at the read deadline that finish has set
}

func (c *conn) status() ConnectionStatus {
	s := ConnectionStatus{
		ID: c.id, Remote: remote(c.nc), Since: c.since,
		Channels: int(c.open.Load()), Buffered: c.out.buffered(),
	}
	state := c.state.Load()
	s.State = [...]string{"opening", "running", "blocked", "closing"}[state]
	if state != stateOpening { // after the handshake these fields no longer change
		s.User = c.user
		s.Name = c.name
	}
	return s
}

// remote returns the client's address for logs and status.
func remote(nc net.Conn) string {
	if a := nc.RemoteAddr(); a != nil && a.String() != "" {
		return a.String()
	}
	return "local"
}
