package dlq

import (
	"errors"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/job"
)

// Filter selects dead letters. A message must match every field that is set, and one element of each
// list.
type Filter struct {
	IDs, Groups, Reasons, Tasks []string

	Before time.Time // first failed before this time; a message without that time does not match
	All    bool      // the user asked for all messages, so Check accepts an empty filter
}

var (
	// ErrNoFilter means that neither a filter nor All is set.
	ErrNoFilter = errors.New("no dead letters selected")
	// ErrAllAndMore means that both a filter and All are set.
	ErrAllAndMore = errors.New("--all cannot be combined with a filter")
)

// Empty reports whether the filter matches every dead letter.
func (f *Filter) Empty() bool {
	return len(f.IDs)+len(f.Groups)+len(f.Reasons)+len(f.Tasks) == 0 && f.Before.IsZero()
}

// Check requires either All or a filter, but not both, so that no command changes all messages by
// accident.
func (f *Filter) Check() error {
	switch {
	case f.Empty() && !f.All:
		return ErrNoFilter
	case !f.Empty() && f.All:
		return ErrAllAndMore
	}
	return nil
}

// SelectsExplicitly reports whether the filter selects a matching dead letter by its id, or by a
// reason that is not a failure. Only then may a replay undo a cancellation.
func (f *Filter) SelectsExplicitly(l *Letter) bool {
	return len(f.IDs) > 0 || !job.IsFailure(l.Reason) && slices.Contains(f.Reasons, l.Reason)
}

// Match reports whether the dead letter matches the filter.
func (f *Filter) Match(l *Letter) bool {
	fits := func(list []string, value string) bool { return len(list) == 0 || slices.Contains(list, value) }
	hasID := len(f.IDs) == 0 || slices.ContainsFunc(f.IDs, l.HasID)
	return hasID && fits(f.Groups, l.Group) && fits(f.Reasons, l.Reason) && fits(f.Tasks, l.Task) &&
		(f.Before.IsZero() || l.FirstSeen != nil && l.FirstSeen.Before(f.Before))
}
