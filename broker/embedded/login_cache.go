package embedded

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"sync"
	"time"
)

const (
	loginCacheTTL  = time.Minute
	loginCacheSize = 4096
)

// loginCache remembers for a minute whether a user name and password were valid. Many clients that
// keep retrying the same credentials then cost one hash, and do not delay other logins. The cache
// holds only HMAC digests under a random key, which reveal nothing outside this process.
type loginCache struct {
	key [sha256.Size]byte

	mu  sync.Mutex
	all map[[sha256.Size]byte]loginResult
}

type loginResult struct {
	valid bool
	until time.Time
}

func newLoginCache() *loginCache {
	c := &loginCache{all: map[[sha256.Size]byte]loginResult{}}
	rand.Read(c.key[:])
	return c
}

func (c *loginCache) digest(user, password string) (d [sha256.Size]byte) {
	h := hmac.New(sha256.New, c.key[:])
	h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(user))))
	h.Write([]byte(user + password))
	h.Sum(d[:0])
	return d
}

func (c *loginCache) get(user, password string) (valid, known bool) {
	d := c.digest(user, password)
	c.mu.Lock()
	defer c.mu.Unlock()
	result, ok := c.all[d]
	return result.valid, ok && time.Now().Before(result.until)
}

func (c *loginCache) put(user, password string, valid bool) {
	d := c.digest(user, password)
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if len(c.all) >= loginCacheSize { // full, probably from guessing: drop expired entries, or else all
		for d, result := range c.all {
			if now.After(result.until) {
				delete(c.all, d)
			}
		}
		if len(c.all) >= loginCacheSize {
			clear(c.all)
		}
	}
	c.all[d] = loginResult{valid, now.Add(loginCacheTTL)}
}
