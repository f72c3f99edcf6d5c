package embedded

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/magne-actors/magne-actors/broker/embedded/internal/engine"
	"github.com/magne-actors/magne-actors/broker/embedded/internal/wire"
)

// failure is an AMQP error to send to the client. Its reply code determines whether it closes the
// channel or the whole connection.
type failure struct {
	code          uint16
	text          string // explanation, without the code's name that wire.ReplyText adds
	class, method uint16 // ids of the method that failed; 0 if no method caused the error
	expected      bool   // a client has looked for something that is missing or waits for a lock, which is logged only at debug level
}

func (f *failure) Error() string { return wire.ReplyText(f.code, f.text) }

func (f *failure) hard() bool { return wire.HardError(f.code) }

// namesDelayExchange reports whether a delay exchange is missing. The SDKs declare those after this error.
func (f *failure) namesDelayExchange() bool {
	return strings.HasPrefix(f.text, "no exchange 'magne.v1.delay.")
}

// refusesLock reports whether a command has asked for a lock that another one holds. It repeats that while it waits.
func (f *failure) refusesLock() bool {
	return f.code == wire.CodeResourceLocked && strings.Contains(f.text, "queue 'magne.v1.lock.")
}

// withMethod records m as the method that failed, unless one is already recorded.
func (f *failure) withMethod(m wire.Method) *failure {
	if f.class == 0 {
		f.class, f.method = wire.ID(m)
		f.expected = f.code == wire.CodeNotFound && (isPassive(m) || f.namesDelayExchange()) || f.refusesLock()
	}
	return f
}

// isPassive reports whether m only asks if a queue or an exchange exists. AMQP has no other way
// to reply "no" than to close the channel.
func isPassive(m wire.Method) bool {
	switch m := m.(type) {
	case *wire.QueueDeclare:
		return m.Passive
	case *wire.ExchangeDeclare:
		return m.Passive
	}
	return false
}

func (f *failure) closeConnection() *wire.ConnectionClose {
	return &wire.ConnectionClose{ReplyCode: f.code, ReplyText: f.Error(), ClassID: f.class, MethodID: f.method}
}

func (f *failure) closeChannel() *wire.ChannelClose {
	return &wire.ChannelClose{ReplyCode: f.code, ReplyText: f.Error(), ClassID: f.class, MethodID: f.method}
}

func failf(code uint16, format string, args ...any) *failure {
	return &failure{code: code, text: fmt.Sprintf(format, args...)}
}

// atMethod converts a parse error to a failure, and records the class and method ids found at the
// start of the payload.
func atMethod(err error, payload []byte) error {
	f, _ := failureOf(err)
	if f != nil && f.class == 0 && len(payload) >= 4 {
		f.class = binary.BigEndian.Uint16(payload)
		f.method = binary.BigEndian.Uint16(payload[2:])
	}
	return f
}

// failureOf converts an error from the engine or the parser to the failure that the client gets. It
// returns nil for a network error. If internal is true, err is unexpected: the caller must log it,
// because the client gets no details.
func failureOf(err error) (f *failure, internal bool) {
	if f, ok := errors.AsType[*failure](err); ok {
		return f, false
	}
	if e, ok := errors.AsType[*engine.Error](err); ok {
		return &failure{code: e.Code, text: e.Text}, false
	}
	if e, ok := errors.AsType[*wire.FrameError](err); ok {
		return &failure{code: e.Code(), text: e.Text}, false
	}
	if e, ok := errors.AsType[*wire.SyntaxError](err); ok {
		return &failure{code: e.Code(), text: e.Text}, false
	}
	if e, ok := errors.AsType[*wire.UnknownMethodError](err); ok {
		return failf(e.Code(), "there is no method %d of class %d", e.Method, e.Class), false
	}
	if errors.Is(err, engine.ErrClosed) {
		return failf(wire.CodeConnectionForced, shutdownText), false
	}
	if isNetwork(err) {
		return nil, false
	}
	return failf(wire.CodeInternalError, "see the log of the broker"), true
}

// isNetwork reports whether err means that the connection to the client is broken or closed.
func isNetwork(err error) bool {
	_, ok := errors.AsType[net.Error](err)
	return ok || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, io.ErrClosedPipe) || errors.Is(err, net.ErrClosed)
}

// shutdownText is the text that RabbitMQ sends to its clients when it shuts down.
const shutdownText = "broker forced connection closure with reason 'shutdown'"
