package wire

import (
	"errors"
	"fmt"
)

// ErrProtocolHeader is returned by ReadProtocolHeader if the peer uses another protocol or version.
// The server should reply with ProtocolHeader and close the connection.
var ErrProtocolHeader = errors.New("wire: the peer does not begin with the protocol header of AMQP 0-9-1")

// FrameError means that the input is not a valid sequence of frames. It is also used for a name that
// is not valid UTF-8, because RabbitMQ sends the same reply code for that.
type FrameError struct {
	Text string // for example "type 9, channel 1: unknown frame"
}

// Error returns e.Text with a prefix that identifies the kind of error.
func (e *FrameError) Error() string { return "wire: frame error: " + e.Text }

// Code returns CodeFrameError.
func (e *FrameError) Code() uint16 { return CodeFrameError }

// SyntaxError means that the payload of a frame is malformed.
type SyntaxError struct {
	Text string // for example "queue.declare: 3 bytes too many"
}

// Error returns e.Text with a prefix that identifies the kind of error.
func (e *SyntaxError) Error() string { return "wire: syntax error: " + e.Text }

// Code returns CodeSyntaxError.
func (e *SyntaxError) Code() uint16 { return CodeSyntaxError }

// UnknownMethodError means that a method frame has class and method ids that AMQP does not define.
type UnknownMethodError struct {
	Class, Method uint16
}

// Error returns a message with the unknown class and method ids.
func (e *UnknownMethodError) Error() string {
	return fmt.Sprintf("wire: there is no method %d of class %d", e.Method, e.Class)
}

// Code returns CodeNotImplemented.
func (e *UnknownMethodError) Code() uint16 { return CodeNotImplemented }

func frameErrorf(format string, args ...any) error {
	return &FrameError{Text: fmt.Sprintf(format, args...)}
}

func syntaxErrorf(format string, args ...any) error {
	return &SyntaxError{Text: fmt.Sprintf(format, args...)}
}

// ReplyText builds the reply text of a close method as RabbitMQ does, for example "NOT_FOUND - no
// queue 'q' in vhost '/'". A text that is too long for a short string is truncated and ends in "...".
func ReplyText(code uint16, explanation string) string {
	text := explanation
	if name := CodeName(code); name != "" {
		text = name + " - " + explanation
	}
	if len(text) > maxShort {
		text = cut(text, maxShort-3) + "..."
	}
	return text
}
