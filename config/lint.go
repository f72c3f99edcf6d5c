package config

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/task/codec"
)

// Warnings returns the settings that are allowed but probably unintended, sorted by position. The
// list is complete only if the file had no errors.
func (f *File) Warnings() []*FieldError { return sorted(f.read.warns) }

// linter collects the warnings of a file without errors.
type linter checker

func (l *linter) all() {
	queues := map[string]string{}
	for i := range l.file.Pools {
		p := &l.file.Pools[i]
		l.queue(p)
		l.lengthLimit(p)
		l.priorities(p)
		l.fair(p)
		l.times(p)
		l.httpRetries(p)
		l.sizes(p)
		l.staticSize(p)
		l.appRetries(p)
		l.magne(p)
		l.delayed(p)
		l.process(p)
		l.workerUser(p)
		l.restart(p)
		l.intensity(poolPath(p.Name), p.Intensity, p.Period)
		if other, shared := queues[p.Queue]; shared {
			l.read.warn(poolPath(p.Name)+".queue", "pool %s consumes from %q as well: a message goes to either of the two", other, p.Queue)
		}
		queues[p.Queue] = p.Name
	}
	l.throttles()
	l.store()
	l.moved()
	l.stateDir()
	l.embedded()
	l.link()
	l.spool()
	l.control()
	l.intensity("supervision.root", l.file.Supervision.Root.Intensity, l.file.Supervision.Root.Period)
	l.intensity("supervision.pools", l.file.Supervision.Pools.Intensity, l.file.Supervision.Pools.Period)
}

// queue warns about invisible characters and typographic quotes in a queue name. The pool would
// consume a different queue than the one publishers use.
func (l *linter) queue(p *Pool) {
	unseen := func(r rune) bool { return !unicode.IsPrint(r) }
	at := poolPath(p.Name) + ".queue"
	if strings.TrimSpace(p.Queue) != p.Queue || strings.ContainsFunc(p.Queue, unseen) || strings.ContainsAny(p.Queue, "“”„‘’") {
		name := strconv.QuoteToASCII(p.Queue)
		if l.read.hidden[at] {
			name = "the value"
		}
		l.read.warn(at, "%s has a leading or trailing space, an invisible character or a typographic quote, so it names a different queue than it appears to", name)
	}
}

func (l *linter) restart(p *Pool) {
	if p.Restart == "temporary" {
		l.read.warn(poolPath(p.Name)+".restart", "with temporary, a worker that fails is not replaced, and a pool without workers runs no jobs; use permanent")
	}
}

func (l *linter) times(p *Pool) {
	at := poolPath(p.Name)
	timeout := at + ".timeout"
	if l.read.given(timeout + ".hard") {
		timeout += ".hard"
	}
	who := "RabbitMQ"
	key := "its consumer_timeout"
	limit := l.file.Broker.AckTimeout
	if l.file.Broker.IsEmbedded() {
		who = "the embedded broker"
		key = "broker.embedded.consumer_timeout"
		limit = l.file.ownConsumerTimeout()
	}
	hard := p.Timeout.Hard
	if hard >= limit && limit > 0 {
		l.read.warn(timeout, "%v is not below %v: %s closes the channel of a delivery that stays unacknowledged for that long, "+
			"and runs the task again; raise %s as well", short(hard), short(limit), who, key)
	}
	l.retry(p, at+".retry", who, key, limit)
	if hard > l.file.Shutdown {
		l.read.warn(timeout, "%v is longer than shutdown (%v): jobs that still run then are cut off and run again; raise shutdown to %v",
			short(hard), short(l.file.Shutdown), short(hard))
	}
}

// httpRetries warns about statuses in retry_on for which an HTTP task discards its job.
func (l *linter) httpRetries(p *Pool) {
	lists := map[string][]string{}
	for name, t := range p.Tasks {
		own := poolPath(p.Name) + ".retry.tasks" + component(name) + ".retry_on"
		switch {
		case t.HTTP == nil:
		case l.read.given(own):
			lists[own] = p.Retry.Tasks[name].RetryOn
		default:
			lists[poolPath(p.Name)+".retry.retry_on"] = p.Retry.RetryOn
		}
	}
	for _, at := range sortedNames(lists) {
		discarded := slices.DeleteFunc(slices.Clone(lists[at]), func(kind string) bool {
			return kind == "http_408" || kind == "http_429" || !strings.HasPrefix(kind, "http_3") && !strings.HasPrefix(kind, "http_4")
		})
		if len(discarded) > 0 {
			l.read.warn(at, "%s: a 3xx or 4xx status other than 408 and 429 is never retried, and the job becomes a dead letter; "+
				"let the endpoint or its proxy respond with 503 instead", strings.Join(discarded, ", "))
		}
	}
}

func (l *linter) sizes(p *Pool) {
	capacity := p.Capacity()
	idle := "slots"
	lower := "slots"
	if p.Mode == modeProcess {
		idle = "processes"
		lower = "their number"
	}
	if p.Watermarks.High < capacity {
		l.read.warn(poolPath(p.Name)+".watermarks.high", "%d is below %s (%d): %d jobs at most run at once and the rest of the %s idle; "+
			"raise high or lower %s", p.Watermarks.High, p.capacityName(), capacity, p.Watermarks.High, idle, lower)
	}
}

// staticSize warns about the keys for autoscaling in a pool that does not use it.
func (l *linter) staticSize(p *Pool) {
	if p.Size == nil || p.Size.Mode != "static" {
		return
	}
	ignored := []string{"spare", "idle_ttl", "scale_up_after"}
	if p.Size.Running == 0 {
		ignored = append(ignored, "share")
	}
	for _, key := range ignored {
		if at := poolPath(p.Name) + ".size." + key; l.read.given(at) {
			l.read.warn(at, "it has no effect with mode static, which always has max (%d) processes: remove it, or use mode dynamic", p.Size.Max)
		}
	}
}

// appRetries warns about retries that a Celery or Dramatiq application will not get.
func (l *linter) appRetries(p *Pool) {
	if at := poolPath(p.Name) + ".retry.max_attempts"; p.App != "" && l.read.given(at) && p.Retry.MaxAttempts > 1 {
		l.read.warn(at, "with app, this does not retry a task that raises an exception: set the retries in the application")
	}
}

// magne warns about tasks that would never arrive, because magne's publishers send each task to the
// queue named after it.
func (l *linter) magne(p *Pool) {
	if p.Codec != (codec.Magne{}).Name() {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(p.Tasks)) {
		if q := codec.MagneQueueName(name); q != p.Queue {
			l.read.warn(poolPath(p.Name)+".tasks"+component(name), "magne publishes this task to the queue %s, and the pool consumes from %s: "+
				"set queue: %s", q, p.Queue, q)
		}
	}
}

// intensity warns if the backoff delays between restarts add up to more than period, because the
// supervisor could then never give up.
func (l *linter) intensity(at string, intensity int, period time.Duration) {
	b := l.file.Supervision.Defaults.Backoff
	var shortest time.Duration
	wait := float64(b.Initial)
	for range intensity {
		shortest += time.Duration(min(wait, float64(b.Max)) * (1 - b.Jitter))
		wait = min(wait*b.Factor, float64(b.Max))
	}
	if shortest > period {
		l.read.warn(at+".intensity", "%d restarts take at least %v with supervision.defaults.backoff, longer than period (%v): "+
			"the supervisor would never give up; lower intensity or raise period", intensity, short(shortest), short(period))
	}
}

// short formats a duration to the millisecond.
func short(d time.Duration) string { return display.Duration(d.Round(time.Millisecond)) }

func sortedNames[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
