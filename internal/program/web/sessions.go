package web

import (
	"crypto/rand"
	"crypto/sha256"
	"slices"
	"sync"
	"time"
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
	hash  [sha256.Size]byte // of its id, so that the time of a comparison says nothing about that
	token string
	until time.Time
}

// begin returns the id of a new session.
func (s *sessions) begin(token string, now time.Time) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := rand.Text()
	added := session{sha256.Sum256([]byte(id)), token, now.Add(signedInFor)}
	s.all = append(s.all[max(0, len(s.all)-maxSessions+1):], added)
	return id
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
	hash := sha256.Sum256([]byte(id))
	if i := slices.IndexFunc(s.all, func(each session) bool { return each.hash == hash }); i >= 0 {
		found = s.all[i]
		s.all = slices.Delete(s.all, i, i+1)
	}
	return found
}
