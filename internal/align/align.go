package align

import "time"

// Until returns the time from now to the next multiple of interval. It is positive, and at most interval.
func Until(now time.Time, interval time.Duration) time.Duration {
	return now.Truncate(interval).Add(interval).Sub(now)
}

// Next returns a channel that receives the time once, at the next multiple of interval.
func Next(interval time.Duration) <-chan time.Time {
	return time.After(Until(time.Now(), interval))
}

// step is the shortest interval of an idle instance's periodic work.
const step = 250 * time.Millisecond

// Within is like time.After, but ends up to 250 ms earlier, at a multiple of that time. Work that repeats
// in this way stays spread over its interval on machines that have started at different times.
func Within(d time.Duration) <-chan time.Time {
	if d < step {
		return time.After(d)
	}
	return time.After(d - step + Until(time.Now().Add(d), step))
}
