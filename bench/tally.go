package main

import (
	"encoding/binary"
	"errors"
	"os"
	"time"
)

// tally is a memory-mapped file with eight bytes for each task, shared by all processes of a target.
// Each task ends by writing the current time there, in Unix nanoseconds. This needs no lock or system
// call, works the same in every language, and proves that every task ran.
type tally []byte

// newTally creates the file for n tasks in /dev/shm, so that writes do not wait for a disk that the
// broker keeps busy.
func newTally(n int) (file string, err error) {
	f, err := os.CreateTemp("/dev/shm", "magne-bench-")
	if err != nil {
		return "", err
	}
	_, err = f.Write(make([]byte, 8*n))
	return f.Name(), errors.Join(err, f.Close())
}

// taskArgs holds the arguments of the task that all targets run.
type taskArgs struct {
	Index   int
	Seconds float64 // how long the task sleeps
	Text    string  // padding that sets the message size
}

func (t tally) do(c taskArgs) {
	if c.Seconds > 0 {
		<-time.After(time.Duration(c.Seconds * float64(time.Second)))
	}
	binary.NativeEndian.PutUint64(t[8*c.Index:], uint64(time.Now().UnixNano()))
}

// at returns the completion time of task i, or 0 if it has not finished.
func (t tally) at(i int) int64 { return int64(binary.NativeEndian.Uint64(t[8*i:])) }

func (t tally) done() (n int) {
	for i := range len(t) / 8 {
		if t.at(i) != 0 {
			n++
		}
	}
	return n
}

// times returns the completion times of all tasks, by index.
func (t tally) times() []int64 {
	times := make([]int64, len(t)/8)
	for i := range times {
		times[i] = t.at(i)
	}
	return times
}
