package actors

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/supervisor"
	"github.com/magne-actors/magne-actors/task"
)

// lockedLog collects the log of several Systems.
type lockedLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lockedLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// expectWarning checks the warning of that kind on each System. An empty cause means none.
func (f *throttled) expectWarning(kind, cause string) {
	f.Helper()
	for i, s := range f.systems {
		got := ""
		for _, w := range supervisor.Warnings(s.Tree()) {
			if w.Kind == kind && w.Name == "work" && w.Remedy != "" {
				got = w.Cause
			}
		}
		if !strings.Contains(got, cause) || cause == "" && got != "" {
			f.Errorf("system %d: got %s with the cause %q, want %q", i, kind, got, cause)
		}
	}
}

func (f *throttled) expectLogged(kind string, want int) {
	f.Helper()
	f.log.mu.Lock()
	defer f.log.mu.Unlock()
	if got := strings.Count(f.log.text.String(), "kind="+kind); got != want {
		f.Errorf("got %s logged %d times, want %d", kind, got, want)
	}
}

func TestAUsedUpQuotaIsAWarningOnEveryInstance(t *testing.T) {
	withThrottle(t, 2, Throttle{Rate: 5.0 / 3600, Burst: 5}, 0, func(f *throttled) {
		f.put("work", "a", 5)
		f.after(5*time.Second, "a", 5)
		f.expectWarning("throttle_exhausted", "") // nothing waits
		f.put("work", "a", 4)
		wait(3 * time.Second)
		f.expectWarning("throttle_exhausted", "(5/h, burst 5) is used up. The next one can start at 2000-01-01T01:00:0")
		if got := time.Until(f.systems[0].Stats()[0].Throttle.NextStart); got < 59*time.Minute || got > time.Hour {
			f.Errorf("got the next start in %v, want just under an hour", got)
		}
		wait(10 * time.Second)
		f.expectLogged("throttle_exhausted", 2)
		f.limit = Throttle{Rate: 50, Burst: 10}
		f.check(f.systems[0].Fleet().SetThrottles(map[string]Throttle{"api": f.limit}))
		f.after(2*time.Second, "a", 9)
		f.expectWarning("throttle_exhausted", "")
	})
}

func TestASlowRateIsLoggedOnce(t *testing.T) {
	withThrottle(t, 1, Throttle{Rate: 1.0 / 70, Burst: 1, Per: "arg:0"}, 0, func(f *throttled) {
		f.put("work", "a", 5)
		f.after(150*time.Second, "a", 3)
		f.expectWarning("throttle_exhausted", "is used up for 1 key")
		f.expectLogged("throttle_exhausted", 1)
		f.expectLogged("throttle_key_missing", 0)
	})
}

func TestABusyThrottleIsNoWarning(t *testing.T) {
	for limit, takes := range map[Throttle]time.Duration{
		{Rate: 2, Burst: 1}: 0, {Rate: 1.0 / 60, Burst: 1}: 0, {Rate: 1, Burst: 3600, Running: 1}: 75 * time.Second,
	} {
		withThrottle(t, 2, limit, takes, func(f *throttled) {
			f.put("work", "a", 200)
			f.after(70*time.Second, "a", 1)
			f.expectWarning("throttle_exhausted", "")
			f.expectLogged("throttle_exhausted", 0)
		})
	}
}

func TestMessagesWithoutTheKeyAreAWarning(t *testing.T) {
	withThrottle(t, 1, Throttle{Running: 100, Per: "kwarg:tenant"}, 0, func(f *throttled) {
		f.put("work", "a", 40)
		f.after(time.Second, "a", 40)
		f.expectWarning("throttle_key_missing", "40 of the last 40 messages have no value for the key kwarg:tenant, so they share one limit of the throttle api. "+
			`The latest of them is for the task "call", whose sender probably passes it by position`)
		f.expectLogged("throttle_key_missing", 1)
		wait(missingKeyLasts)
		f.expectWarning("throttle_key_missing", "")
	})
}

func TestKeyCheckIgnoresOccasionalMessagesAndRecovers(t *testing.T) {
	var c keyCheck
	for i := range 1000 {
		if c.note(i%20 == 0) {
			t.Fatalf("got a warning at message %d, want none for one message in 20", i)
		}
	}
	for range 10 {
		c.note(true)
	}
	if c.missing.Load() == nil {
		t.Error("got no warning after 10 messages without the key, want one")
	}
	for range keySample {
		c.note(false)
	}
	if m := c.missing.Load(); m != nil {
		t.Errorf("got %+v after %d messages with the key, want no warning", m, keySample)
	}
}

func TestWhyAKeyIsMissing(t *testing.T) {
	m := &task.Message{Name: "t", Kwargs: json.RawMessage(`{"tenant":"secret","user":null}`), Headers: map[string]string{"shop": "secret"}}
	for key, want := range map[Key]string{
		"arg:0": "by name", "header:tenant": "(kwarg:tenant)", "kwarg:shop": "(header:shop)", "kwarg:user": "empty value or null", "kwarg:other": "does not send it",
	} {
		if got := key.whyMissing(m); !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("%s: got %q, want %q and no value", key, got, want)
		}
	}
	// Stored quotas and other instances have the hash of the empty value.
	if sum := sha256.Sum256(nil); base64.RawURLEncoding.EncodeToString(sum[:9]) != noKey {
		t.Errorf("got noKey %q, want the hash of the empty text", noKey)
	}
}
