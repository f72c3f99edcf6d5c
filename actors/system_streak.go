package actors

import (
	"sync/atomic"
	"time"
)

// streak counts the attempts that have ended in one way since the last success. The router writes it,
// and any goroutine may read it.
type streak struct {
	count, since atomic.Int64
	lastError    atomic.Pointer[string]
}

func (s *streak) add(err error) {
	if s.count.Load() == 0 {
		s.since.Store(time.Now().UnixNano())
	}
	s.lastError.Store(new(errorText(err)))
	s.count.Add(1)
}

func (s *streak) end() {
	if s.count.Load() > 0 {
		s.count.Store(0)
	}
}

// read returns the length of the streak and when it began. The last error is kept after it has ended.
func (s *streak) read() (count int64, since time.Time, lastError string) {
	if count = s.count.Load(); count > 0 {
		since = time.Unix(0, s.since.Load())
	}
	if text := s.lastError.Load(); text != nil {
		lastError = *text
	}
	return count, since, lastError
}
