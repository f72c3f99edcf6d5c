package httptask

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/units"
)

// maxAfter caps Retry-After: some servers send the year 9999, and an early retry uses up no attempt.
const maxAfter = 24 * time.Hour

// RFC 9110 allows only whole seconds and HTTP dates, but APIs also send the other forms. The SDKs read the same ones;
// sdk/testdata/retry-after.json has the cases.
var (
	secondsPattern  = regexp.MustCompile(`^\d+(\.\d+)?$`)
	durationPattern = regexp.MustCompile(`^(\d+(\.\d+)?(ms|[smhdw]))+$`)
)

// RetryAfter returns the delay that the value of a Retry-After header asks for, for [task.RateLimited] or
// [task.Retry]. The value is seconds, a duration such as "6m0s", an HTTP date or an RFC 3339 time, and the delay is at
// most a day. It is 0, which means the pool's backoff, if the value is empty, malformed or not in the future.
func RetryAfter(header string) time.Duration {
	after, _ := retryAfter(header, time.Now())
	return after
}

// retryAfter is like RetryAfter, and also reports whether the header is valid or empty.
func retryAfter(header string, now time.Time) (after time.Duration, valid bool) {
	text := strings.TrimSpace(header)
	if secondsPattern.MatchString(text) {
		seconds, _ := strconv.ParseFloat(text, 64) // a number that is too large becomes infinity
		return time.Duration(min(seconds, maxAfter.Seconds()) * float64(time.Second)), true
	}
	if durationPattern.MatchString(text) {
		if d, fits := units.ParseDuration(text); fits {
			return min(d, maxAfter), true
		}
		return maxAfter, true
	}
	const date = "Mon, 2 Jan 2006 15:04:05 "
	for _, layout := range []string{date + "GMT", date + "UTC", date + "-0700", time.RFC850, time.ANSIC, time.RFC3339} {
		if at, err := time.Parse(layout, text); err == nil {
			return min(max(at.Sub(now), 0), maxAfter), true
		}
	}
	return 0, text == ""
}
