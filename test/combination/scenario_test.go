package combination

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Settings that all scenarios share.
const (
	maxAttempts = 3
	maxLost     = 4 // more than the worker kills of a scenario and one crash of a neighbor
	softTimeout = 3 * time.Second
	storeLease  = 5 * time.Second
)

// scenario is everything that a seed determines.
type scenario struct {
	seed     uint64
	features []string

	instances   int
	workers     int // of each instance, at the start
	concurrency int
	pipeline    int           // 0: not set
	timeout     time.Duration // 0: none
	throttle    throttle
	pool        []string // further lines of the pool's YAML
	fleet       bool

	// The test publishes batches[0], runs steps[0] while those jobs are in progress,
	// publishes batches[1], and so on. There is one batch more than there are steps.
	batches [][]*job
	steps   []step
	jobs    []*job // all, including those that workers send; a parent comes before its children
}

// throttle is the pool's limit over all instances. A zero means no limit.
type throttle struct {
	rate, burst, running int
	perTenant            bool
}

// step is an operator action or a fault.
type step struct {
	name string
	run  func(d *driver)
}

// job is one message and what must become of it. The exported fields are the task's first
// argument, which tells the worker what to do.
type job struct {
	Key      string   `json:"key"`  // also the id of the message
	Plan     []string `json:"plan"` // the action of each attempt, see testdata/behavior.py
	Millis   int      `json:"ms,omitempty"`
	Body     int      `json:"body,omitempty"` // bytes of padding in the arguments
	Delay    int      `json:"delay_ms,omitempty"`
	Rounds   int      `json:"rounds,omitempty"`  // the task sends itself again until it has run this often
	Suspend  []int    `json:"suspend,omitempty"` // the pid of each instance; the task suspends its own for a moment
	Children []*job   `json:"children,omitempty"`

	header   int // bytes of padding in a header
	gzip     bool
	outbox   bool // it is sent through the outbox
	event    bool // it is sent as an event
	tenant   string
	priority int
	call     bool
	expires  time.Duration // after it is published; 0: never
	next     *job          // the next step of its chain
	parent   *job          // the job that sends it, or the previous step

	unique string        // its unique key
	age    time.Duration // with a unique key: how long before it is published it claims to have been sent

	deadReason string // why it must become a dead letter; empty if it must succeed
	neverRuns  bool   // it must end without a run
}

func (s *scenario) has(feature string) bool { return slices.Contains(s.features, feature) }

func (s *scenario) String() string {
	var steps []string
	for _, st := range s.steps {
		steps = append(steps, st.name)
	}
	return fmt.Sprintf("features: %s\nsteps: %s\n%d jobs, %d instances, %d workers each, concurrency %d, pipeline %d, throttle %+v, %s",
		strings.Join(s.features, ", "), strings.Join(steps, ", "), len(s.jobs), s.instances, s.workers, s.concurrency, s.pipeline, s.throttle,
		strings.Join(s.pool, ", "))
}

// generator builds a scenario.
type generator struct {
	*scenario
	*rand.Rand
	mixed   []*job         // are spread over the batches
	changes []func(j *job) // are applied to each job that the test publishes
	roots   []*job
}

// generate returns the scenario of a seed.
func generate(seed uint64) *scenario {
	return build(seed, features(), func(g *generator, f feature) bool {
		return g.IntN(100) < f.percent && !slices.ContainsFunc(f.excludes, g.has) && (f.needs == "" || g.has(f.needs))
	})
}

// generateWith returns a scenario that has exactly the named features. It ignores an empty name.
func generateWith(seed uint64, names ...string) *scenario {
	all := slices.Concat(features(), fixedFeatures(), interferenceFeatures())
	s := build(seed, all, func(_ *generator, f feature) bool { return slices.Contains(names, f.name) })
	for _, name := range names {
		if name != "" && !s.has(name) {
			panic(fmt.Sprintf("the feature %q is unknown: add it to fixedFeatures", name))
		}
	}
	return s
}

func build(seed uint64, all []feature, chosen func(*generator, feature) bool) *scenario {
	g := &generator{scenario: &scenario{seed: seed, instances: 1, workers: 2, concurrency: 1}}
	for _, f := range all {
		g.use(f.name)
		if chosen(g, f) {
			g.features = append(g.features, f.name)
			if f.apply != nil {
				f.apply(g)
			}
		}
	}
	g.use("order")
	g.orderSteps()
	g.fillBatches()
	for _, j := range g.roots {
		for _, change := range g.changes {
			if j.Rounds == 0 { // all rounds must be the same message
				change(j)
			}
		}
	}
	return g.scenario
}

// use switches to the random numbers of a name. Each feature has its own, so that a new
// feature does not change which other features a seed has.
func (g *generator) use(name string) {
	h := fnv.New64a()
	h.Write([]byte(name))
	g.Rand = rand.New(rand.NewPCG(g.seed*0x9e3779b97f4a7c15, h.Sum64()))
}

// orderSteps shuffles the steps. After a kill -9, commands with --all fail for 25 s because
// the killed instance does not answer, so they are moved before it.
func (g *generator) orderSteps() {
	g.Shuffle(len(g.steps), func(a, b int) { g.steps[a], g.steps[b] = g.steps[b], g.steps[a] })
	for i, st := range g.steps {
		kill := slices.IndexFunc(g.steps[:i], func(s step) bool { return strings.Contains(s.name, killInstance) })
		if kill >= 0 && strings.Contains(st.name, "--all") {
			g.steps[kill], g.steps[i] = st, g.steps[kill]
		}
	}
}

// fillBatches gives each batch enough plain jobs to keep the workers busy during the next
// step, and a share of the features' jobs.
func (g *generator) fillBatches() {
	g.batches = make([][]*job, len(g.steps)+1)
	for _, j := range g.mixed {
		i := g.IntN(len(g.batches))
		g.batches[i] = append(g.batches[i], j)
	}
	for i, batch := range g.batches {
		for range min(12*g.slots(), 80) {
			batch = append(batch, g.job(g.IntN(40), "ok"))
		}
		g.Shuffle(len(batch), func(a, b int) { batch[a], batch[b] = batch[b], batch[a] })
		g.batches[i] = batch
	}
}

func (g *generator) slots() int { return g.instances * g.workers * g.concurrency }

func pick[T any](g *generator, values ...T) T { return values[g.IntN(len(values))] }

// job returns a new job for the test to publish, which runs for millis milliseconds.
func (g *generator) job(millis int, plan ...string) *job {
	j := &job{Key: fmt.Sprintf("j%d", len(g.roots)+1), Plan: plan, Millis: millis}
	g.jobs, g.roots = append(g.jobs, j), append(g.roots, j)
	return j
}

// plain returns n new jobs that succeed.
func (g *generator) plain(n, millis int) []*job {
	jobs := make([]*job, n)
	for i := range jobs {
		jobs[i] = g.job(millis, "ok")
	}
	return jobs
}

// burst returns enough empty jobs to make the pool raise its prefetch and use its pipes.
func (g *generator) burst() []*job {
	if g.throttle != (throttle{}) {
		return g.plain(100, 0)
	}
	return g.plain(600, 0)
}

// descendant returns a new job that is sent when parent has succeeded.
func (g *generator) descendant(parent *job, key string) *job {
	j := &job{Key: key, Plan: []string{"ok"}, parent: parent}
	g.jobs = append(g.jobs, j)
	return j
}

// mix adds n jobs to the batches, each changed by change.
func (g *generator) mix(n int, change func(j *job)) {
	for range n {
		j := g.job(g.IntN(10), "ok")
		change(j)
		g.mixed = append(g.mixed, j)
	}
}

// some applies change to the given percentage of the jobs that the test publishes.
func (g *generator) some(percent int, change func(j *job)) {
	g.changes = append(g.changes, func(j *job) {
		if g.IntN(100) < percent {
			change(j)
		}
	})
}

// step adds a step that is named after the current feature.
func (g *generator) step(run func(d *driver)) {
	g.steps = append(g.steps, step{g.features[len(g.features)-1], run})
}

// set adds a line to the pool's YAML.
func (g *generator) set(format string, args ...any) {
	g.pool = append(g.pool, fmt.Sprintf(format, args...))
}
