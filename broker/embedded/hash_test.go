package embedded

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestHashPassword(t *testing.T) {
	h, err := HashPassword("secret")
	if err != nil {
		t.Fatal(err)
	}
	if err := h.Validate(); err != nil {
		t.Errorf("%v of our own hash", err)
	}
	if !h.matches("secret") || h.matches("Secret") || h.matches("") {
		t.Error("matches the wrong ones")
	}
	if other, _ := HashPassword("secret"); other == h {
		t.Error("no salt")
	}
	if _, err := HashPassword(""); err == nil {
		t.Error("an empty password has a hash")
	}
}

// TestForeignHashes checks hashes made by other programs: bcrypt by htpasswd, and argon2id by argon2.
func TestForeignHashes(t *testing.T) {
	for h, password := range map[Hash]string{
		"$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW":                         "U*U",
		"$2y$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW":                         "U*U",
		"$argon2id$v=19$m=256,t=2,p=1$c29tZXNhbHQ$nf65EOgLrQMR/uIPnA4rEsF5h7TKyQwu9U1bMCHGi/4": "password",
	} {
		if err := h.Validate(); err != nil {
			t.Errorf("%s: %v", h, err)
		}
		if !h.matches(password) || h.matches(password+"x") {
			t.Errorf("%s: matches the wrong ones", h)
		}
	}
}

func TestInvalidHashes(t *testing.T) {
	const salt, key = "c29tZXNhbHQ", "nf65EOgLrQMR/uIPnA4rEsF5h7TKyQwu9U1bMCHGi/4"
	for _, h := range []string{
		"", "guest", "$1$abc", "{SHA}x", strings.Repeat("$", 60),
		"$2a$03$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW",
		"$2a$16$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW",
		"$2x$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW",
		"$2a$05$CCCCCCCCCCCCCCCCCCCCC!E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW",
		"$argon2i$v=19$m=256,t=2,p=1$" + salt + "$" + key,
		"$argon2id$v=16$m=256,t=2,p=1$" + salt + "$" + key,
		"$argon2id$m=256,t=2,p=1$" + salt + "$" + key,
		"$argon2id$v=19$m=256,t=2$" + salt + "$" + key,
		"$argon2id$v=19$t=2,m=256,p=1$" + salt + "$" + key,
		"$argon2id$v=19$m=0256,t=2,p=1$" + salt + "$" + key,
		"$argon2id$v=19$m=+256,t=2,p=1$" + salt + "$" + key,
		"$argon2id$v=19$m=262145,t=1,p=1$" + salt + "$" + key,
		"$argon2id$v=19$m=262144,t=5,p=1$" + salt + "$" + key,
		"$argon2id$v=19$m=256,t=0,p=1$" + salt + "$" + key,
		"$argon2id$v=19$m=256,t=17,p=1$" + salt + "$" + key,
		"$argon2id$v=19$m=8,t=1,p=2$" + salt + "$" + key,
		"$argon2id$v=19$m=256,t=2,p=0$" + salt + "$" + key,
		"$argon2id$v=19$m=256,t=2,p=1$$" + key,
		"$argon2id$v=19$m=256,t=2,p=1$" + salt + "==$" + key,
		"$argon2id$v=19$m=256,t=2,p=1$" + salt + "$",
		"$argon2id$v=19$m=256,t=2,p=1$" + salt + "$" + key + "\n",
		"$argon2id$v=19$m=256,t=2,p=1$" + salt + "$" + key + "$x",
	} {
		err := Hash(h).Validate()
		if err == nil {
			t.Errorf("%q is valid", h)
		} else if strings.Contains(err.Error(), key) {
			t.Errorf("%q is quoted: %v", h, err)
		}
	}
}

// TestUnknownUser checks that an unknown user's login takes as long as a wrong password.
func TestUnknownUser(t *testing.T) {
	a := newAuthenticator(map[string]Hash{"ann": "$2y$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW"})
	cost := func(user string, i int) time.Duration {
		start := time.Now()
		if a.check(user, fmt.Sprint("wrong", i), nil, waits) == "" {
			t.Errorf("%s may log in", user)
		}
		return time.Since(start)
	}
	// A busy machine can only make a check slower, so sample until one was undisturbed.
	known, unknown := cost("ann", 0), cost("bob", 0)
	for i := 1; i < 3 || i < 100 && unknown < known/3; i++ {
		known, unknown = min(known, cost("ann", i)), min(unknown, cost("bob", i))
	}
	if unknown < known/3 {
		t.Errorf("unknown user: %v, known: %v", unknown, known)
	}
}

func waits() bool { return false }

// TestOldPasswords checks that many clients with the same wrong password, and clients that have
// disconnected, cost almost no hashing and so do not delay a valid login.
func TestOldPasswords(t *testing.T) {
	a := newAuthenticator(map[string]Hash{"ann": "of new"})
	var hashed atomic.Int32
	a.matches = func(h Hash, password string) bool {
		hashed.Add(1)
		return h == Hash("of "+password)
	}
	var fleet sync.WaitGroup
	for range 200 {
		fleet.Go(func() {
			if a.check("ann", "old", nil, waits) == "" {
				t.Error("the old password is right")
			}
		})
	}
	fleet.Wait()
	if n := hashed.Swap(0); n < 1 || n > maxConcurrentLogins {
		t.Errorf("%d hashes for one password", n)
	}
	for i := range 10 {
		if a.check("ann", fmt.Sprint(i), nil, func() bool { return true }) == "" {
			t.Error("a client that has gone is logged in")
		}
	}
	for range 10 {
		if refused := a.check("ann", "new", nil, waits); refused != "" {
			t.Error(refused)
		}
	}
	if a.check("an", "nnew", nil, waits) == "" {
		t.Error("user and password are told apart")
	}
	if n := hashed.Load(); n != 2 {
		t.Errorf("%d hashes for two that are new, of clients that wait", n)
	}
}
