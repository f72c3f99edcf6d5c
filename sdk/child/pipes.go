//go:build unix

package child

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"syscall"

	"github.com/magne-actors/magne-actors/internal/mwp"
)

// pipes opens the pipes from and to the supervisor. Child processes do not inherit them.
func pipes(getenv func(string) string) (in, out *os.File, err error) {
	if getenv(mwp.EnvProto) == "" || getenv(mwp.EnvCookie) == "" {
		return nil, nil, ErrByHand
	}
	if v := getenv(mwp.EnvProto); v != strconv.Itoa(mwp.Proto) {
		return nil, nil, fmt.Errorf("the supervisor speaks version %s of the protocol, not %d: build the worker with its release", v, mwp.Proto)
	}
	fdIn, err := number(getenv, mwp.EnvFdIn, mwp.FdIn)
	if err != nil {
		return nil, nil, err
	}
	fdOut, err := number(getenv, mwp.EnvFdOut, mwp.FdOut)
	if err != nil {
		return nil, nil, err
	}
	if fdIn <= 2 || fdOut <= 2 {
		if fdIn, fdOut, err = moveFromStdio(fdIn, fdOut); err != nil {
			return nil, nil, err
		}
	}
	for _, fd := range []int{fdIn, fdOut} {
		if err := claim(fd); err != nil {
			return nil, nil, fmt.Errorf("the pipe at fd %d: %w", fd, err)
		}
	}
	return os.NewFile(uintptr(fdIn), "|supervisor"), os.NewFile(uintptr(fdOut), "supervisor|"), nil
}

// claim marks fd close-on-exec and non-blocking. It first checks that fd is a pipe or socket, because
// the number could belong to something else, such as the Go runtime.
func claim(fd int) error {
	var st syscall.Stat_t
	if err := syscall.Fstat(fd, &st); err != nil {
		return err
	}
	if kind := st.Mode & syscall.S_IFMT; kind != syscall.S_IFIFO && kind != syscall.S_IFSOCK {
		return errors.New("is no pipe")
	}
	syscall.CloseOnExec(fd)
	return syscall.SetNonblock(fd, true) // lets Go's poller wait for frames, so no OS thread blocks
}

func number(getenv func(string) string, name string, absent int) (int, error) {
	v := getenv(name)
	if v == "" {
		return absent, nil
	}
	n, err := strconv.ParseUint(v, 10, 16)
	if err != nil {
		return 0, fmt.Errorf("%s=%q is not a file descriptor", name, v)
	}
	return int(n), nil
}

// moveFromStdio moves the protocol pipes off stdin and stdout, for the stdio transport. Afterwards stdout
// goes to stderr and stdin is empty, so tasks cannot corrupt the protocol.
func moveFromStdio(fdIn, fdOut int) (in, out int, err error) {
	if in, err = syscall.Dup(fdIn); err != nil {
		return 0, 0, fmt.Errorf("the pipe at fd %d: %w", fdIn, err)
	}
	if out, err = syscall.Dup(fdOut); err != nil {
		return 0, 0, fmt.Errorf("the pipe at fd %d: %w", fdOut, err)
	}
	null, err := syscall.Open(os.DevNull, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return 0, 0, fmt.Errorf("%s: %w", os.DevNull, err)
	}
	defer func() { _ = syscall.Close(null) }()
	if err = dup2(null, 0); err == nil {
		err = dup2(2, 1)
	}
	if err != nil {
		return 0, 0, fmt.Errorf("redirect stdin and stdout: %w", err)
	}
	return in, out, nil
}
