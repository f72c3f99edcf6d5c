package task

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"strconv"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/taskcontext"
)

// Sender collects a running task's child jobs until the task ends. It is safe for concurrent use.
//
// It is for internal use, and may change in any release.
type Sender interface {
	// Send takes a job that has passed Check and returns its id.
	Send(j Job) (id string, err error)
}

// KindUnsent is the error kind of a task that succeeded but was dead-lettered, because one of its
// child jobs or the next step of its chain could not be turned into a message.
const KindUnsent = "unsent"

// ErrNotRunning is wrapped by the error of [Send] if ctx does not belong to a task, or the task has
// ended.
var ErrNotRunning = errors.New("the context is not that of a running task")

// Send sends j as a child job of the task that ctx belongs to. The job is published after the task
// has succeeded and before its message is acknowledged, so a failed task sends nothing and a
// successful one loses no job. Send does not wait for the broker. If it returns an error, j is not
// sent.
//
// A task that runs twice sends its jobs twice. Its nth job has the same id each time, so that
// duplicates can be detected; see [SentID]. A durable task sends each job once, when it next waits or
// when it has succeeded.
func Send(ctx context.Context, j Job) (id string, err error) {
	if err := checkOutsideStep(ctx, "sending a child job"); err != nil {
		return "", err
	}
	if d := durableOf(ctx); d != nil {
		m := Current(ctx)
		id, err := d.childID(jobrecord.WithRevision(m.ID, m.Headers), &j)
		if err != nil {
			return "", err
		}
		j.ID = cmp.Or(j.ID, id)
	}
	to, ok := ctx.Value(taskcontext.SendKey{}).(Sender)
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

// SentID returns the id of the nth child job (counted from 1) of the task with the id parent:
// "parent/n". An id longer than 200 bytes is replaced by its SHA-256. If parent is empty, the id is
// random.
func SentID(parent string, n int) string { return derive(parent, "/", n) }

// StepID returns the id of the nth step (counted from 2) of the chain with the id first: "first.n".
// It treats long and empty ids like SentID.
//
// It is for internal use, and may change in any release.
func StepID(first string, n int) string { return derive(first, ".", n) }

func derive(from, joint string, n int) string {
	const longest = 200 // ids would grow without limit if a task kept sending itself
	switch id := from + joint + strconv.Itoa(n); {
	case from == "":
		return rand.Text()
	case len(id) > longest:
		return fmt.Sprintf("%x", sha256.Sum256([]byte(id)))
	default:
		return id
	}
}
