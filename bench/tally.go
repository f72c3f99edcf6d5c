package main

import (
	"encoding/binary"
	"errors"
	"os"
	"time"
)

// tally is a file with eight bytes for each task, which every process of a contender maps into
// its memory. The last thing that a task does is to put the time there, in nanoseconds since
// 1970. That costs neither a lock nor a system call, is the same in every language, and shows
// that each task has run.
type tally []byte

// newTally makes one for n tasks. It is in memory, where a write does not wait for the disk that
// a broker keeps busy.
func newTally(n int) (file string, err error) {
	f, err := os.CreateTemp("/dev/shm", "magne-bench-")
	if err != nil {
		return "", err
	}
	_, err = f.Write(make([]byte, 8*n))
	return f.Name(), errors.Join(err, f.Close())
}

// chore is the arguments of the task that all contenders run.
type chore struct {
	Index   int
	Seconds float64 // to sleep
	Text    string  // only makes the message long
}

func (t tally) do(c chore) {
	if c.Seconds > 0 {
		<-time.After(time.Duration(c.Seconds * float64(time.Second)))
	}
	binary.NativeEndian.PutUint64(t[8*c.Index:], uint64(time.Now().UnixNano()))
}

// at is when a task was done; 0 if it is not.
func (t tally) at(i int) int64 { return int64(binary.NativeEndian.Uint64(t[8*i:])) }

func (t tally) done() (n int) {
	for i := range len(t) / 8 {
		if t.at(i) != 0 {
			n++
		}
	}
	return n
}

// times are those of all tasks, by index.
func (t tally) times() []int64 {
	times := make([]int64, len(t)/8)
	for i := range times {
		times[i] = t.at(i)
	}
	return times
}
