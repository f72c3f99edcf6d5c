package fleet

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/control/fleet/calendar"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// The headers of a task that a schedule has sent.
const (
	HeaderSchedule = "x-magne-schedule" // its name
	HeaderDue      = "x-magne-due"      // the time that the task is for, RFC 3339
)

// MaxArguments bounds the arguments of a schedule in bytes: they are in each report and each
// copy of the state.
const MaxArguments = 16 << 10

// schedule is a definition that was read. It has all that it takes to send the task, since the
// leader may be an instance of another service.
type schedule struct {
	task.Schedule
	codec string
	times *calendar.Calendar
}

// written is a schedule as it travels.
type written struct {
	Schedule task.Schedule `json:"schedule"`
	Codec    string        `json:"codec"`
}

// Define checks a schedule whose queue is read with the codec of that name, and returns it as an
// Offer has it.
func Define(s task.Schedule, codecName string) (json.RawMessage, error) {
	d := &schedule{Schedule: s, codec: codecName}
	if err := d.check(); err != nil {
		return nil, fmt.Errorf("schedule %.60q: %w", s.Name, err)
	}
	return json.Marshal(written{s, codecName})
}

// readSchedule returns what could be read together with an error.
func readSchedule(def json.RawMessage) (*schedule, error) {
	var w written
	err := json.Unmarshal(def, &w)
	s := &schedule{Schedule: w.Schedule, codec: w.Codec}
	if err != nil {
		return s, err
	}
	return s, s.check()
}

func (s *schedule) check() error {
	times, wrong := calendar.Parse(s.Schedule)
	var mistakes []string
	for _, err := range wrong {
		mistakes = append(mistakes, err.Error())
	}
	if s.Queue == "" {
		mistakes = append(mistakes, "queue: missing: say where the task is sent")
	}
	if n := len(s.Args) + len(s.Kwargs); n > MaxArguments {
		mistakes = append(mistakes, fmt.Sprintf("its arguments have %d bytes, and may have %d: give the task a name by which it finds them", n, MaxArguments))
	} else if _, err := s.publication("id", time.Time{}); err != nil {
		mistakes = append(mistakes, err.Error())
	}
	if mistakes != nil {
		return errors.New(strings.Join(mistakes, "; "))
	}
	s.times = times
	return nil
}

// publication is the task for a time.
func (s *schedule) publication(id string, due time.Time) (*broker.Publication, error) {
	c, err := codec.ByName(s.codec)
	if err != nil {
		return nil, err
	}
	p, err := job.Publication(c, s.Queue, &task.Message{ID: id, Name: s.Task, Queue: s.Queue, Args: s.Args, Kwargs: s.Kwargs}, due)
	if err != nil {
		return nil, err
	}
	p.Headers = made(p.Headers)
	p.Headers[HeaderSchedule], p.Headers[HeaderDue] = s.Name, due.UTC().Format(time.RFC3339)
	return p, nil
}

// When is the times of a schedule in words: "every 15m", "30 2 * * * Europe/Berlin".
func When(s task.Schedule) string {
	if s.Cron != "" {
		return s.Cron + " " + cmp.Or(s.Timezone, "UTC")
	}
	return "every " + strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(s.Every.String())
}
