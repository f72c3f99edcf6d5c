package web

import (
	"crypto/rand"
	"slices"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/internal/program/control"
)

const (
	// signedInFor is how long a sign-in stays valid.
	signedInFor = 7 * 24 * time.Hour
	// maxSessions bounds the memory that a script can take by signing in for each request.
	maxSessions = 1000
)

// sessions has the sign-ins to one Gate. It keeps them itself, because nothing could end a signed cookie. The zero
// value is ready, and safe for concurrent use.
type sessions struct {
	mu  sync.Mutex
	all []session // the one that was used last comes last
}

type session struct {
	id, token string
	until     time.Time
}

// begin returns the id of a new session.
func (s *sessions) begin(token string, now time.Time) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	added := session{rand.Text(), token, now.Add(signedInFor)}
	s.all = append(s.all[max(0, len(s.all)-maxSessions+1):], added)
	return added.id
}

// token returns the token with which a session has begun, or "" if it has ended.
func (s *sessions) token(id string, now time.Time) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.remove(id)
	if !now.Before(found.until) {
		return ""
	}
	s.all = append(s.all, found)
	return found.token
}

func (s *sessions) end(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remove(id)
}

// remove returns the zero value for an unknown id.
func (s *sessions) remove(id string) (found session) {
	if i := slices.IndexFunc(s.all, func(each session) bool { return control.IsToken(id, each.id) }); i >= 0 {
		found = s.all[i]
		s.all = slices.Delete(s.all, i, i+1)
	}
	return found
}
