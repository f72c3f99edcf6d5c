package throttle

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/units"
)

// Max bounds Rate, Burst and Running.
const Max = 1_000_000

// maxPeriod bounds Burst/Rate, in seconds.
const maxPeriod = 31 * 24 * 3600

// Limit is a limit that all instances share. It needs Rate or Running.
type Limit struct {
	Rate    float64 `json:"rate,omitempty"`    // task starts per second
	Burst   int     `json:"burst,omitempty"`   // starts allowed at the same moment; by default a fifth of Rate, at least 1
	Running int     `json:"running,omitempty"` // maximum number of concurrently running tasks
	Per     string  `json:"per,omitempty"`     // if set, the limit applies to each key separately; names the key's source, like a pool's Fair
}

// Parts holds a number of permits for each kind: Starts and Runs.
type Parts [2]int

// The kinds of permit.
const (
	Starts = iota // permits to start a task; there are Burst of them
	Runs          // permits to run a task; there are Running of them
)

// Check says what is wrong with l.
func (l Limit) Check() error {
	switch {
	case math.IsNaN(l.Rate) || l.Rate < 0 || l.Rate > Max || min(l.Burst, l.Running) < 0 || max(l.Burst, l.Running) > Max:
		return fmt.Errorf("rate, burst and running are from 0 to %d", Max)
	case l.Rate == 0 && l.Burst > 0:
		return errors.New("a burst needs a rate: add one, such as 100/s, or limit the jobs that run at once with running")
	case l.Rate == 0 && l.Running == 0:
		return errors.New("it limits nothing: give it rate, running or both")
	case l.Rate > 0 && float64(l.parts()[Starts])/l.Rate > maxPeriod+0.5: // the division may round up
		return errors.New("the burst is what the rate allows in more than 31 days: lower it")
	}
	return nil
}

// parts returns how many permits there are. A kind that is not limited has none.
func (l Limit) parts() Parts {
	if l.Burst == 0 {
		l.Burst = int(math.Ceil(l.Rate / 5))
	}
	return Parts{l.Burst, l.Running}
}

// Period is how long a start uses its permit.
func (l Limit) Period() time.Duration {
	if l.Rate == 0 {
		return 0
	}
	return time.Duration(math.Round(float64(l.parts()[Starts]) / l.Rate * float64(time.Second)))
}

// String describes l for people, as in "30/m, burst 5, 10 running".
func (l Limit) String() string {
	var words []string
	if l.Rate > 0 {
		words = append(words, fmt.Sprintf("%s, burst %d", units.FormatRate(l.Rate, l.Period().Round(time.Millisecond)), l.parts()[Starts]))
	}
	if l.Running > 0 {
		words = append(words, fmt.Sprintf("%d running", l.Running))
	}
	if l.Per != "" {
		words = append(words, "per "+l.Per)
	}
	return strings.Join(words, ", ")
}
