package amqp

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
)

// tlsError is a failure to connect whose cause is a certificate or the TLS settings.
type tlsError struct{ error }

func (e tlsError) Unwrap() error { return e.error }

// TLSFailed lets the runtime recognize the error without importing this package.
func (tlsError) TLSFailed() bool { return true }

// handshakeError marks the error of a TLS handshake, unless only the network has failed.
func handshakeError(err error) error {
	_, network := errors.AsType[net.Error](err)
	if network || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) {
		return markAlert(err)
	}
	return tlsError{err}
}

// markAlert marks an error that contains a TLS alert. With TLS 1.3, the broker refuses a client's
// certificate after the handshake, and amqp091-go reports that alert only as text.
func markAlert(err error) error {
	if strings.Contains(err.Error(), " error: tls: ") { // "remote error" or "local error"
		return tlsError{err}
	}
	return err
}

// explainWrongPort adds advice if the server's first reply was not AMQP. amqp091-go reads a TLS alert or an HTTP
// response as the start of a huge frame, and reports that only as text.
func explainWrongPort(u uri, err error) error {
	if u.Scheme == "amqp" && strings.Contains(err.Error(), "frame size exceeds") {
		return fmt.Errorf("the reply is not AMQP: check the port, and use amqps:// if it is the port for TLS: %w", err)
	}
	return err
}
