package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"
)

// The operations that only backlogs have.
const (
	setLimits = "set limits"
	compare   = "compare views"
)

// The tasks that only backlogs have. They also use limited, unique and ordinary.
const (
	serial = "serial" // one job of each key runs at a time
	quota  = "quota"  // a few jobs of each key start in each quotaPeriod
	tenant = "tenant" // has no limit, and is sent only to a pool with fair queuing
)

const (
	backlogWorkers  = 2  // of each instance
	poolSize        = 64 // how many messages a pool holds
	backlogShutdown = 2 * time.Second
	longMillis      = 5000 // of a job that outlasts the shutdown
	quotaPeriod     = 64 * time.Second
	firstLimit      = 2
	lastLimit       = 1000 // lets the remaining jobs finish
)

// backlogStep is one operation on a backlog.
type backlogStep struct {
	after int // seconds since the previous step
	op    string

	task       string
	jobs, keys int
	millis     int // how long each job takes
	expires    int // the seconds after which every third job expires; 0 means never

	limit int // the new starts per second of limited, and per period of quota; a restart can set it too
}

var zeroFields = regexp.MustCompile(`lifecycle.backlogStep|after:0, |, \w+:(0|""|false)`)

func (s backlogStep) String() string { return zeroFields.ReplaceAllString(fmt.Sprintf("%#v", s), "") }

type backlogSequence struct {
	instances int
	millis    int // the latency of the broker and the store
	fair      bool
	steps     []backlogStep
}

func (s backlogSequence) String() string {
	var lines strings.Builder
	for _, step := range s.steps {
		fmt.Fprintf(&lines, "\t%v,\n", step)
	}
	return fmt.Sprintf("{%d, %d, %v, []backlogStep{\n%s}}", s.instances, s.millis, s.fair, &lines)
}

func pick[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

// drawBacklog does not use rapid, which prefers small values and needs too many runs to shrink a failure. Any ten
// consecutive seeds begin with each task on one and on two instances.
func drawBacklog(seed uint64) backlogSequence {
	r := rand.New(rand.NewPCG(seed, 0))
	first := []string{limited, serial, quota, unique, tenant}[seed%5]
	second := pick(r, limited, serial, quota, unique)
	s := backlogSequence{instances: 1 + int(seed%2), millis: pick(r, 0, 1, 2), fair: first == tenant || r.IntN(5) == 0}
	s.steps = []backlogStep{drawBurst(r, first, s.instances*poolSize+pick(r, 10, 40))}
	s.steps[0].millis = pick(r, 300, 1100) // the backlog must last
	if r.IntN(3) > 0 {
		s.steps[0].keys = pick(r, 1, 2)
	}
	for range 3 + r.IntN(7) {
		step := backlogStep{op: pick(r, send, send, send, jobCancel, replace, purge, delayedCancel, pause, resume, resume, restart, setLimits, compare)}
		switch step.op {
		case send:
			step = pick(r, drawBurst(r, pick(r, first, second), pick(r, 1, 5, 20, 80)), drawBurst(r, first, 3), otherJob(0))
		case purge, delayedCancel: // the jobs are sent while the command runs
			step.task = first
			step.jobs = pick(r, 0, 12, 12)
		case setLimits:
			step.limit = pick(r, 1, 5, 20)
		case restart:
			step.limit = pick(r, 0, 0, 20)
		}
		step.after = pick(r, 0, 0, 1, 2, 4, 7)
		if first == quota && r.IntN(12) == 0 {
			step.after = 70
		}
		s.steps = append(s.steps, step)
	}
	if r.IntN(2) == 0 {
		longJobs := backlogStep{op: send, task: serial, jobs: 3, keys: 1, millis: longMillis}
		s.steps = slices.Insert(s.steps, r.IntN(len(s.steps)+1), longJobs, backlogStep{after: pick(r, 0, 1, 2, 2, 7), op: restart})
	}
	return s
}

func drawBurst(r *rand.Rand, task string, jobs int) backlogStep {
	return backlogStep{op: send, task: task, jobs: jobs, keys: pick(r, 1, 1, 2, 5, 35), millis: pick(r, 100, 300, 300, 1100), expires: pick(r, 0, 0, 0, 0, 8)}
}

func otherJob(after int) backlogStep {
	return backlogStep{after: after, op: send, task: ordinary, jobs: 1, keys: 1, millis: 100}
}
