package outbox

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// Row is a row of the table. Its times are converted to this machine's clock.
type Row struct {
	Seq     int64
	Text    string    // the column job
	Created time.Time // when the row was inserted
	Due     time.Time // when a relay may claim it
	Error   string    // why the last attempt to publish it failed

	version int
	created int64 // the column's own value
}

// Encode returns the value of the column job for j, or an error if no relay could publish it. The
// job starts at the given time, or immediately if that is zero.
func Encode(j *task.Job, at, now time.Time) (string, error) {
	if err := check(j, at); err != nil {
		return "", err
	}
	if begin := latest(at, now); !j.Expires.IsZero() && !begin.Before(j.Expires) {
		return "", fmt.Errorf("it cannot start until %s, but it expires at %s", begin.UTC().Format(time.RFC3339), j.Expires.UTC().Format(time.RFC3339))
	}
	p, err := job.Publication(codec.JSON{}, j.Queue, job.Message(j), now)
	if err == nil && !at.IsZero() {
		err = job.Postpone(p, j.Queue, at, now)
	}
	if err != nil {
		return "", err
	}
	text, err := j.MarshalJSON()
	if err != nil || at.IsZero() {
		return string(text), err
	}
	return fmt.Sprintf(`%s,"at":%q}`, text[:len(text)-1], at.UTC().Format(time.RFC3339Nano)), nil
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// Job decodes the row. at is the earliest start of the job, or zero if it has no delay.
func (r *Row) Job() (j task.Job, at time.Time, err error) {
	if r.version > Version {
		return j, at, fmt.Errorf("the row has version %d, and this release reads only version %d: upgrade magne-actors", r.version, Version)
	}
	if j, at, err = decode([]byte(r.Text)); err != nil {
		return j, at, fmt.Errorf("the row is not a valid job: %w", err)
	}
	if j.Delay > 0 {
		at = r.Created.Add(j.Delay)
		j.Delay = 0
	}
	if j.ID == "" { // derived from the row, so that a duplicate has the same id
		j.ID = uuid.NewSHA1(uuid.Nil, fmt.Appendf(nil, "%d %d %s", r.Seq, r.created, r.Text)).String()
	}
	return j, at, nil
}

func decode(text []byte) (j task.Job, at time.Time, err error) {
	if !utf8.Valid(text) {
		return j, at, errors.New("it is not UTF-8; if the database is PostgreSQL with another encoding, add the parameter client_encoding=UTF8 to the outbox's URL")
	}
	var rest struct {
		At   time.Time         `json:"at"`
		Then []json.RawMessage `json:"then"`
	}
	if err := checkKeys(text, "at"); err != nil {
		return j, at, err
	}
	for _, into := range []any{&j, &rest} {
		if err := json.Unmarshal(text, into); err != nil {
			return j, at, plain(err)
		}
	}
	for i, step := range rest.Then {
		if err := checkKeys(step, "into"); err != nil {
			return j, at, fmt.Errorf("step %d: %w", i+2, err)
		}
	}
	return j, rest.At, check(&j, rest.At)
}

// checkKeys refuses unknown keys. A job with a misspelled key would otherwise run without its
// arguments or its delay.
func checkKeys(text []byte, extra string) error {
	var object map[string]json.RawMessage
	if err := json.Unmarshal(text, &object); err != nil {
		return fmt.Errorf("want a JSON object: %w", plain(err))
	}
	known := []string{"queue", "task", "id", "args", "kwargs", "headers", "delay", "expires", "priority", "then", extra}
	for _, key := range slices.Sorted(maps.Keys(object)) {
		if !slices.Contains(known, key) {
			return fmt.Errorf("unknown key %.40q; the keys are %s", key, strings.Join(known, ", "))
		}
	}
	return nil
}

// plain rewords the decoding errors that mention Go's types or time layouts.
func plain(err error) error {
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		if wrong.Field == "" {
			return fmt.Errorf("got a JSON %s", wrong.Value)
		}
		return fmt.Errorf("%s cannot be a JSON %s", strings.ReplaceAll(wrong.Field, "jobFields.", ""), wrong.Value)
	}
	if wrong, ok := errors.AsType[*time.ParseError](err); ok {
		return fmt.Errorf("want a time such as 2030-01-02T15:04:05Z, got %.40q", wrong.Value)
	}
	return err
}

func check(j *task.Job, at time.Time) error {
	switch {
	case j.Queue == "":
		return errors.New("it names no queue")
	case j.Delay != 0 && !at.IsZero():
		return errors.New("it has both delay and at")
	case strings.ContainsRune(j.ID, 0):
		return errors.New("its id contains NUL")
	}
	return j.Check()
}
