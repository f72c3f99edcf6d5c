package jobstore

import (
	"context"
	"database/sql"
	"fmt"
)

// This file applies the limits on a job's signals and members when they are written. Each kind has its
// own allowance, so that values which a task never asks for cannot keep it from recording its steps.
// Instances that write at the same time may exceed a limit a little, so reads apply none.

// usage describes the rows of one kind that a job has.
type usage struct {
	count, bytes int
	last         int  // the highest number
	has          bool // one of them has the name that was asked for
}

func (s *Store) usageOf(ctx context.Context, key string, k StepKey) (u usage, err error) {
	size := "length(CAST(value AS BLOB))"
	if d := s.dialect.Load(); d != nil && d.postgres {
		size = "octet_length(value)"
	}
	err = s.read(ctx, statement{
		`SELECT COUNT(*), COALESCE(SUM(` + size + `), 0), COALESCE(MAX(number), 0), COUNT(CASE WHEN name = $4 THEN 1 END) > 0
		FROM magne_step WHERE job = $1 AND name > $2 AND name < $3`,
		[]any{key, string(k.Kind) + ":", string(k.Kind) + ";", k.column()},
		func(r *sql.Rows) error { return r.Scan(&u.count, &u.bytes, &u.last, &u.has) },
	})
	return u, err
}

// checkRoom returns an error that wraps ErrInvalid if a job has no room for another signal. A signal that
// the job already has, or waits for, always fits.
func (u usage) checkRoom(value string) error {
	full := u.count >= MaxJobSteps || u.bytes+len(value) > MaxStepBytes
	if !u.has && full {
		return fmt.Errorf("%w: the job has %d signals with %d bytes, and the limit is %d signals with %d MiB in all: "+
			"keep large data elsewhere, and send a reference", ErrInvalid, u.count, u.bytes, MaxJobSteps, MaxStepBytes>>20)
	}
	return nil
}

// maxSignalDepth is how deeply a signal's value may be nested. A request through the broker can have 64
// levels, and uses two of them itself.
const maxSignalDepth = 62

func checkDepth(value []byte) error {
	depth := 0
	inString := false
	for i := 0; i < len(value); i++ {
		switch c := value[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case inString:
		case c == ']', c == '}':
			depth--
		case c == '[', c == '{':
			depth++
		}
		if depth > maxSignalDepth {
			return fmt.Errorf("%w: the value is nested deeper than %d levels", ErrInvalid, maxSignalDepth)
		}
	}
	return nil
}

// smallResult is the size up to which a member's result is always kept. Looking up the parent's usage for
// each of them would slow down large gathers.
const smallResult = 512

// limitMembers leaves out the results of members that do not fit into their parents any more.
func (s *Store) limitMembers(ctx context.Context, batch []*stepValue) error {
	bytes := map[string]int{}
	for _, v := range batch {
		if v.withoutResult == "" {
			continue
		}
		if _, known := bytes[v.key]; !known {
			u, err := s.usageOf(ctx, v.key, StepKey{Kind: StepMember})
			if err != nil {
				return err
			}
			bytes[v.key] = u.bytes
		}
		if bytes[v.key]+len(v.value) > MaxStepBytes {
			v.value = v.withoutResult
		}
		bytes[v.key] += len(v.value)
	}
	return nil
}

// withoutResult returns a member's record as its parent gets it if there is no room for the result.
func withoutResult(r Record) Record {
	r.Error = &Failure{Kind: "result", Message: fmt.Sprintf("the result has %d bytes, and the members of one job may return %d MiB in all: "+
		"read it with the member's id, or save the data elsewhere and return a reference", len(r.Result), MaxStepBytes>>20)}
	r.Result = nil
	return r
}
