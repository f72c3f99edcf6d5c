package sqlstate

import (
	"errors"
	"fmt"
	"testing"
)

type codeError struct {
	error
	code string
}

func (e codeError) SQLState() string { return e.code }

type fieldsError struct{ error }

func (fieldsError) Get(field byte) string { return map[byte]string{'C': "25006"}[field] }

func TestTheDriversCodeCountsBeforeTheText(t *testing.T) {
	for _, c := range []struct {
		err  error
		want bool
	}{
		{nil, false},
		{fmt.Errorf("write: %w", codeError{errors.New("read-only"), "25006"}), true},
		{codeError{errors.New("process 25006 is in a deadlock"), "40P01"}, false},
		{fieldsError{errors.New("pq: read-only")}, true},
		{errors.New("read-only (SQLSTATE 25006)"), true},
	} {
		if got := Is(c.err, "25006"); got != c.want {
			t.Errorf("%v: got %v, want %v", c.err, got, c.want)
		}
	}
}
