//go:build !unix

package testenv

import (
	"errors"
	"syscall"
)

const sigStop, sigCont syscall.Signal = 0, 0

// OwnSession returns nil, because this system has no Unix sessions.
func OwnSession() *syscall.SysProcAttr { return nil }

// kill always fails: private RabbitMQ nodes are supported only on Unix.
func kill(int, syscall.Signal) error { return errors.ErrUnsupported }
