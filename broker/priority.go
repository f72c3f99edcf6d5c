package broker

import (
	"fmt"
	"math"
	"reflect"
)

// MaxPriority returns the highest priority that q supports: q.Priorities if it is set, and otherwise
// the argument x-max-priority. It returns 0 for a queue without priorities.
func (q *Queue) MaxPriority() uint8 {
	switch v := reflect.ValueOf(q.Args["x-max-priority"]); {
	case q.Priorities > 0:
		return q.Priorities
	case v.CanInt():
		return uint8(min(max(v.Int(), 0), math.MaxUint8))
	case v.CanUint():
		return uint8(min(v.Uint(), math.MaxUint8))
	}
	return 0
}

// CheckPriority returns an error if q does not support the priority. A broker would report no error,
// and silently treat the message as having the queue's highest priority.
func (q *Queue) CheckPriority(priority int) error {
	switch most := int(q.MaxPriority()); {
	case priority >= 0 && priority <= most:
		return nil
	case most == 0:
		return fmt.Errorf("priority %d: the queue %q has none", priority, q.Name)
	default:
		return fmt.Errorf("priority %d: the queue %q has 0 to %d", priority, q.Name, most)
	}
}
