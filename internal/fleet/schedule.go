package fleet

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/fleet/calendar"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// The headers of a task that a schedule has sent.
const (
	HeaderSchedule = "x-magne-schedule" // the name of the schedule
	HeaderDue      = "x-magne-due"      // the time at which the run was due, in RFC 3339
)

// MaxArguments limits the size of a schedule's arguments in bytes, because they are included in every
// full report and every copy of the state.
const MaxArguments = 16 << 10

// schedule is a parsed schedule definition. It has everything needed to send the task, because the
// leader may be an instance of another service.
type schedule struct {
	task.Schedule
	codec string
	times *calendar.Calendar
}

// written is a schedule as the fleet stores it.
type written struct {
	Schedule task.Schedule `json:"schedule"`
	Codec    string        `json:"codec"`
	// Times is only read. A stored disabled schedule may have its real times here, and a placeholder in Schedule.
	Times *task.Schedule `json:"times,omitempty"`
}

// Define validates a schedule and encodes it for an Offer. codecName is the codec of the schedule's
// queue.
func Define(s task.Schedule, codecName string) (json.RawMessage, error) {
	d := &schedule{Schedule: s, codec: codecName}
	if err := d.check(); err != nil {
		return nil, fmt.Errorf("schedule %.60q: %w", s.Name, err)
	}
	s.Cron = calendar.Normalize(s.Cron)
	return json.Marshal(written{Schedule: s, Codec: codecName})
}

// readSchedule parses a stored definition. On error it still returns the fields that it could read.
func readSchedule(def json.RawMessage) (*schedule, error) {
	var w written
	err := json.Unmarshal(def, &w)
	s := &schedule{Schedule: w.Schedule, codec: w.Codec}
	if t := w.Times; t != nil {
		s.Cron = t.Cron
		s.Every = t.Every
		s.Timezone = t.Timezone
	}
	if err != nil {
		return s, err
	}
	return s, s.check()
}

// when returns the value for progress.When. The schedule starts again from the current time when this
// value changes.
func (s *schedule) when() string {
	if s.Disabled {
		return "disabled"
	}
	return When(s.Schedule)
}

func (s *schedule) taskID(due time.Time) string { return TaskID(s.times.ID(due), s.codec) }

// TaskID returns the id of a scheduled task in a codec, given its readable id. Celery and Dramatiq
// applications use ids as file names and UUID columns, so they get a UUID derived from it.
func TaskID(readable, codecName string) string {
	if codecName == (codec.Celery{}).Name() || codecName == (codec.Dramatiq{}).Name() {
		return uuid.NewSHA1(uuid.NameSpaceURL, []byte(readable)).String()
	}
	return readable
}

func (s *schedule) check() error {
	times, wrong := calendar.Parse(s.Schedule)
	var mistakes []string
	for _, err := range wrong {
		mistakes = append(mistakes, err.Error())
	}
	if s.Queue == "" {
		mistakes = append(mistakes, "queue: missing: say where the job is sent")
	}
	if err := CheckHeaders(s.Headers, s.codec); err != nil {
		mistakes = append(mistakes, "headers: "+err.Error())
	}
	if n := len(s.Args) + len(s.Kwargs); n > MaxArguments {
		mistakes = append(mistakes, fmt.Sprintf("its arguments have %d bytes, and may have %d: pass a reference to the data instead", n, MaxArguments))
	} else if _, err := s.publication("id", time.Time{}, time.Time{}); err != nil {
		mistakes = append(mistakes, err.Error())
	}
	if mistakes != nil {
		return errors.New(strings.Join(mistakes, "; "))
	}
	s.times = times
	return nil
}

// CheckHeaders checks the headers of a schedule. Its errors never quote a value.
func CheckHeaders(headers map[string]string, codecName string) error {
	if len(headers) == 0 {
		return nil
	}
	var reserved map[string]any
	switch codecName {
	case codec.Dramatiq{}.Name():
		return fmt.Errorf("messages in the codec %s have no headers: pass the values in args", codecName)
	case codec.Celery{}.Name():
		raw, _ := codec.Celery{}.Encode(&task.Message{Name: "task"}) // a valid message
		reserved = raw.Headers
	}
	size := 0
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		size += len(name) + len(headers[name])
		if _, taken := reserved[name]; taken || strings.HasPrefix(name, "x-magne-") {
			return fmt.Errorf("the header %.60q is reserved: choose another name", name)
		} else if name == "" || len(name) > 255 {
			return fmt.Errorf("the name %.60q is not possible: use 1 to 255 bytes", name)
		}
	}
	if size > MaxArguments {
		return fmt.Errorf("they have %d bytes, and may have %d: shorten them", size, MaxArguments)
	}
	return nil
}

// publication is the task for the time due. Its expiry counts from sent, which includes the jitter.
func (s *schedule) publication(id string, due, sent time.Time) (*broker.Publication, error) {
	c, err := codec.ByName(s.codec)
	if err != nil {
		return nil, err
	}
	m := &task.Message{ID: id, Name: s.Task, Queue: s.Queue, Args: s.Args, Kwargs: s.Kwargs, Headers: s.Headers, Priority: s.Priority}
	if s.Expires > 0 {
		m.Expires = sent.Add(s.Expires)
	}
	p, err := job.Publication(c, s.Queue, m, due)
	if err != nil {
		return nil, err
	}
	p.Headers = made(p.Headers)
	p.Headers[HeaderSchedule] = s.Name
	p.Headers[HeaderDue] = due.UTC().Format(time.RFC3339)
	return p, nil
}

// When describes the times of a schedule: "every 15m", "30 2 * * * Europe/Berlin".
func When(s task.Schedule) string {
	if s.Cron != "" {
		return s.Cron + " " + cmp.Or(s.Timezone, "UTC")
	}
	return "every " + display.Duration(s.Every)
}
