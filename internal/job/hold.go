package job

import (
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"
)

// The limits of holds.
const (
	MaxHold        = 366 * 24 * time.Hour
	MaxHoldKeySize = 255
)

// HoldTarget names the limit of a hold: that of a task, or a throttle of pools. It is the kwargs of TaskHolds.
type HoldTarget struct {
	Task     string `json:"task,omitempty"`
	Throttle string `json:"throttle,omitempty"`
}

// HoldRequest is the kwargs of TaskHold.
type HoldRequest struct {
	HoldTarget
	Key     string   `json:"key"`
	Seconds *float64 `json:"seconds"` // 0 releases the key
}

// Hold is an entry in the reply to TaskHolds.
type Hold struct {
	HoldTarget
	Key   string    `json:"key"`
	Until time.Time `json:"until"`
}

// HoldList is the reply to TaskHolds.
type HoldList struct {
	Holds []Hold `json:"holds"`
}

// Check says what is wrong with r. The error does not contain the key, which may be secret.
func (r HoldRequest) Check() error {
	name := r.Task + r.Throttle
	switch {
	case (r.Task == "") == (r.Throttle == ""):
		return errors.New("a hold needs the name of either a task or a throttle")
	case r.Key == "":
		return errors.New("the key of a hold must not be empty")
	case len(r.Key) > MaxHoldKeySize:
		return fmt.Errorf("the key of a hold can have at most %d bytes: let per name a shorter value, such as an id", MaxHoldKeySize)
	case !utf8.ValidString(name+r.Key) || strings.ContainsRune(name+r.Key, 0):
		return errors.New("the name and the key of a hold must be UTF-8 without NUL characters")
	case r.Seconds == nil:
		return errors.New("a hold needs seconds: its duration, or 0 to release the key")
	case *r.Seconds < 0 || *r.Seconds > MaxHold.Seconds():
		return errors.New("the duration of a hold must be positive, and at most 366 days")
	}
	return nil
}

// Duration returns how long the key is to be held. r must be valid.
func (r HoldRequest) Duration() time.Duration {
	return time.Duration(*r.Seconds * float64(time.Second))
}

// taskThrottle is actors.TaskThrottle.
const taskThrottle = "task:"

// TargetOf returns the target for the name of a throttle, such as "task:export".
func TargetOf(throttle string) HoldTarget {
	if task, isTask := strings.CutPrefix(throttle, taskThrottle); isTask {
		return HoldTarget{Task: task}
	}
	return HoldTarget{Throttle: throttle}
}

// ThrottleName is the inverse of TargetOf.
func (t HoldTarget) ThrottleName() string {
	if t.Task != "" {
		return taskThrottle + t.Task
	}
	return t.Throttle
}
