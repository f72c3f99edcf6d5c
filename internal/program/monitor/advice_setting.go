package monitor

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/magne-actors/magne-actors/actors"
)

// This file names the setting that raises a pool's concurrency, in the place where the user has to change it.

// The highest values that are advised. Each job may need a database connection, and each process needs memory.
const (
	maxPerWorker    = 100
	maxWorkers      = 32
	maxWorkerFactor = 4
)

// origin says where the settings of an instance come from.
type origin struct {
	file    string // as in Subject
	flags   bool   // the command line of Celery or Dramatiq
	library bool   // a Go program
}

// setting is one way to run more jobs at once. The zero value means that there is none.
type setting struct {
	text      string // with {N} for the value
	note      string
	now, most int
	inCode    bool // it is in the worker program, so a reload does not apply it
}

// advice says how to run up to factor times as many jobs at once. It returns "" unless their number would at
// least double. A pool that runs one job at a time gets no advice, because its jobs may depend on that.
func (o origin) advice(w *workers, s *actors.PoolStats, factor int) string {
	sharesLimit := w.pool.Running > 0 || w.pool.Size != nil && w.pool.Size.Running > 0 && (!o.flags || s.Workers < s.MaxSize)
	// Busy pools that share a maximum never reach it. The measurement has shown that their size is stable.
	sharesMax := w.pool.Size != nil && w.pool.Size.Share != ""
	mayGrow := s.Workers < s.MaxSize && !sharesMax
	// Without processes or Go handlers, the work is done by HTTP endpoints, whose load is unknown.
	callsEndpoints := !o.library && (w.pool.Mode == actors.Coroutine || w.pool.Mode == actors.Thread)
	if w.slots() == 1 || sharesLimit || mayGrow || callsEndpoints || w.hasLowCPULimit() {
		return ""
	}
	set := o.setting(w)
	value := min(set.now*factor, set.most)
	highFollows := s.Rise > 0 || o.flags || o.library && int(s.High) == w.slots()
	if !highFollows { // the high watermark limits the running jobs
		value = min(value, set.now*int(s.High)/w.slots())
	}
	if set.text == "" || value < 2*set.now {
		return ""
	}
	apply := "run `magne-actors reload`"
	if set.inCode || o.library || o.flags || o.file == "-" {
		apply = "restart the instance"
	}
	return fmt.Sprintf("Jobs are waiting, but the workers use little CPU. To run %d jobs at once instead of %d, set %s, then %s.%s "+
		"Do not raise it if the jobs wait for something that is already at its limit, such as a database or a lock.",
		w.slots()/set.now*value, w.slots(), strings.ReplaceAll(set.text, "{N}", strconv.Itoa(value)), apply, set.note)
}

func (o origin) setting(w *workers) setting {
	p := w.pool
	switch {
	case o.library && p.Mode == actors.Coroutine:
		return w.perWorker("`Concurrency: {N}` in each `magne.Job` of this queue (or `Slots: {N}` in its `actors.Pool`)")
	case p.Mode == actors.Thread:
		return o.moreWorkers(w)
	case p.Mode != actors.Process:
		return w.perWorker(o.key(p, "slots"))
	}
	fixed := p.Process.MaxConcurrency == 0 // the pool sets the concurrency
	celery := fixed && p.Codec.Name() == "celery"
	dramatiq := fixed && p.Codec.Name() == "dramatiq"
	switch {
	case celery && w.each == 1: // prefork
		return o.moreWorkers(w)
	case fixed && p.Process.Concurrency == 1: // the user wants one job in each process
		return setting{}
	case celery && o.flags:
		return w.perWorker("`--concurrency {N}` on the command line")
	case dramatiq && o.flags:
		return w.perWorker("`--threads {N}` on the command line")
	case celery || dramatiq:
		return w.perWorker(o.key(p, "concurrency"))
	}
	return o.inProgram(w, fixed)
}

// inProgram returns the setting of the worker's SDK.
func (o origin) inProgram(w *workers, fixed bool) (set setting) {
	switch language, _, _ := strings.Cut(w.sdk, "/"); language {
	case "py":
		set = w.perWorker("`Worker(concurrency={N})` in the Python program")
		set.note = " The value applies to all queues of the program. Tasks without `async` run in that many threads: they must be thread-safe, and a timeout cannot interrupt them."
	case "node":
		set = w.perWorker("`new Worker({ concurrency: {N} })` in the Node.js program")
		set.note = " This helps only tasks that wait with `await`."
	case "go":
		set = w.perWorker("`child.Options{Concurrency: {N}}` in the Go worker")
	default:
		return o.moreWorkers(w)
	}
	set.inCode = true
	if fixed { // the lower of the two values applies
		set.text += " and " + o.key(w.pool, "concurrency")
	}
	return set
}

// perWorker returns a setting for the number of jobs that each worker runs at once.
func (w *workers) perWorker(text string) setting {
	set := setting{text: text, now: w.each, most: maxPerWorker}
	switch p := w.pool.Process; {
	case w.pool.Mode != actors.Process:
	case p.MaxConcurrency > 0:
		set.most = min(set.most, p.MaxConcurrency)
	case p.Pipeline > p.Concurrency:
		set.most = min(set.most, p.Pipeline)
	}
	return set
}

// moreWorkers returns the setting for the number of workers.
func (o origin) moreWorkers(w *workers) setting {
	set := setting{now: w.count, most: min(maxWorkerFactor*w.count, maxWorkers)}
	if w.pool.Mode == actors.Process {
		set.note = " Check first that there is enough memory for that many processes."
	}
	switch size := w.pool.Size; {
	case size != nil && size.Share != "" && w.count < size.Max: // the setting also counts the workers of other pools
		return setting{}
	case o.flags && size != nil:
		set.text = "`--concurrency {N}` on the command line (or the maximum of `--autoscale`, if you use it)"
	case o.flags:
		set.text = "`--concurrency {N}` on the command line"
	case size == nil, size.SharedProcesses && !o.library:
		set.text = o.key(w.pool, "workers")
	case size.Share != "":
		set.text = o.key(w.pool, "size.max") + " and in the other pools with its `size.share`"
	default:
		set.text = o.key(w.pool, "size.max")
	}
	return set
}

// key says where to set a key of a pool's configuration.
func (o origin) key(p *actors.Pool, key string) string {
	path := "pools." + p.Name + "." + key
	switch {
	case o.library:
		fields := map[string]string{"workers": "Workers", "slots": "Slots", "size.max": "Size.Max", "concurrency": "Process.Concurrency"}
		return "`" + fields[key] + "` to {N} in the `actors.Pool`"
	case o.file == "-":
		return "`MAGNE_" + strings.NewReplacer("-", "_", ".", "_").Replace(strings.ToUpper(path)) + "={N}` in the environment"
	}
	return "`" + path + "` to {N} in " + filepath.Base(o.file)
}
