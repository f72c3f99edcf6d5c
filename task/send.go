package task

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"strconv"
)

// SendKey is under which the context of a running task has its Sender.
type SendKey struct{}

// Sender keeps the jobs of a running task until that has ended. It is safe for concurrent use.
type Sender interface {
	// Send takes a job that has passed Check and returns its id.
	Send(j Job) (id string, err error)
}

// KindUnsent is the kind of the error of a task that has succeeded, and is a dead letter since
// one of its jobs or the next step of its chain cannot be made a message.
const KindUnsent = "unsent"

// ErrNotRunning is wrapped by the error of [Send] outside of a task, and after its end.
var ErrNotRunning = errors.New("the context is not that of a running task")

// Send has j published when the task that ctx belongs to has succeeded, and before its message
// is acknowledged: a task that fails has sent nothing, and one that is done has lost nothing. It
// does not wait for the broker. After an error j is not sent.
//
// A task may run twice, and then it sends twice. So that this can be recognized, the id of its
// nth job is the same each time, see [SentID].
func Send(ctx context.Context, j Job) (id string, err error) {
	to, ok := ctx.Value(SendKey{}).(Sender)
	if !ok {
		err = ErrNotRunning
	} else if err = j.Check(); err == nil {
		id, err = to.Send(j)
	}
	if err != nil {
		return "", fmt.Errorf("task: send %q: %w", j.Name, err)
	}
	return id, nil
}

// SentID is the id of the nth job, from 1, that the task with the id parent sends: "parent/n".
// Above 200 bytes it is the SHA-256 of that, and without a parent a random one.
func SentID(parent string, n int) string { return derive(parent, "/", n) }

// StepID is the same for the nth step, from 2, of the chain with the id first: "first.n".
func StepID(first string, n int) string { return derive(first, ".", n) }

func derive(from, joint string, n int) string {
	const longest = 200 // a task may send itself for ever
	switch id := from + joint + strconv.Itoa(n); {
	case from == "":
		return rand.Text()
	case len(id) > longest:
		return fmt.Sprintf("%x", sha256.Sum256([]byte(id)))
	default:
		return id
	}
}
