package combination

import (
	"os"
	"slices"
	"strconv"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/supervisor"
)

// deliveryLimitRounds is more than RabbitMQ 4's default delivery limit of 20.
const deliveryLimitRounds = 22

// release lets jobs with the action "wait" end.
func (d *driver) release(jobs ...*job) {
	for _, j := range jobs {
		d.createFile("release-" + j.Key)
	}
}

// blockWorker keeps one worker busy until the other workers have finished the jobs behind it.
// A job that waits for the blocked worker therefore waits for longer than maxIdle, however
// fast or slow the machine is.
func (d *driver) blockWorker(before []*job, blocker *job, after []*job) {
	d.publish(slices.Concat(before, []*job{blocker}, after)...)
	d.waitUntilEnded(after...)
	d.release(blocker)
}

// suspendDuring makes some of the jobs suspend their instance. The instance then cannot take back the
// tasks in the worker's pipe, so the worker has to decline them.
func (d *driver) suspendDuring(jobs []*job) {
	for i := len(jobs) / 2; i < len(jobs); i += len(jobs) / 10 {
		for _, m := range d.members {
			jobs[i].Suspend = append(jobs[i].Suspend, m.Cmd.Process.Pid)
		}
	}
	d.publish(jobs...)
	d.waitUntilEnded(jobs...)
}

func (d *driver) reload(change func(s *settings)) {
	change(&d.settings)
	d.during("reload", func() {
		for i, m := range d.members {
			d.writeConfig(i)
			d.mustRun(i, "reload")
			m.Healthy()
		}
	})
}

func (d *driver) restartWorkers() {
	d.during("worker restart", func() { d.runOnEach("worker", "restart", pool) })
}

// scale also writes the number to the configuration, so that a later reload or restart keeps it.
func (d *driver) scale(workers int) {
	d.during("scale", func() {
		d.note(event{Kind: evWorkers, Workers: max(workers, d.settings.workers)})
		d.settings.workers = workers
		for i := range d.members {
			d.writeConfig(i)
			d.mustRun(i, "scale", pool, strconv.Itoa(workers))
		}
		d.note(event{Kind: evWorkers, Workers: workers})
	})
}

func (d *driver) whilePaused(action func()) {
	d.during("pause", func() {
		d.runOnEach("pause", pool)
		d.note(event{Kind: evPaused})
		action()
		d.note(event{Kind: evResume})
		d.runOnEach("resume", pool)
	})
}

// pauseRepeatedly occupies the workers, so that each pause returns the same prefetched jobs
// to the queue.
func (d *driver) pauseRepeatedly(blockers, jobs []*job) {
	d.during("repeated pauses", func() {
		d.publish(slices.Concat(blockers, jobs)...)
		d.waitFor(func() bool { return slices.ContainsFunc(blockers, d.started) })
		for range deliveryLimitRounds {
			d.mustRun(0, "pause", pool)
			d.mustRun(0, "resume", pool)
		}
		d.release(blockers...)
	})
}

// cancelRunning cancels the job on the instance that runs it. It repeats the command only if
// that failed or the job has started again, as it does after a crash of its worker.
func (d *driver) cancelRunning(j *job) {
	d.cancelled[j.Key] = true
	d.publish(j)
	var cancelled event
	d.waitFor(func() bool {
		if start := d.lastStart[j.Key]; start != cancelled && d.run(start.Instance, "cancel", j.Key) == nil {
			cancelled = start
		}
		d.takeDeadLetters()
		return d.ended(j)
	})
	d.release(j)
}

// cancelEverywhere cancels one job that probably waits behind others, and one that is
// published afterwards.
func (d *driver) cancelEverywhere(ahead []*job, waiting, unsent *job) {
	d.cancelled[waiting.Key] = true
	d.publish(append(ahead, waiting)...)
	d.during("cancel --all", func() {
		for _, j := range []*job{waiting, unsent} {
			d.mustRun(0, "cancel", j.Key, "--all")
		}
	})
	d.publish(unsent)
	d.waitUntilEnded(waiting, unsent)
	d.release(waiting, unsent)
}

// inspect runs the commands that only read, while both the queue and the dead-letter queue
// have messages.
func (d *driver) inspect(dead *job, jobs []*job) {
	d.publish(dead)
	d.waitFor(func() bool { return d.started(dead) && d.client.Ready(instance.Dead(d.queue)) > 0 })
	d.mustRun(0, "tasks")
	d.mustRun(0, "queue", "peek", d.queue)
	d.whilePaused(func() {
		d.publish(jobs...)
		d.mustRun(0, "queue", "list")
		d.mustRun(0, "delayed", "list")
		d.mustRun(0, "dlq", "show", pool)
		for range deliveryLimitRounds {
			d.mustRun(0, "dlq", "list")
			d.mustRun(0, "queue", "peek", d.queue)
		}
	})
}

func (d *driver) restartInstance(i int) {
	d.during("graceful restart", func() {
		d.members[i].Stop()
		d.start(i)
		d.members[i].Healthy()
	})
}

// killWorker kills the worker process of instance i that started a job last.
func (d *driver) killWorker(i int) {
	pids := d.members[i].PIDs()
	d.readJournal()
	for _, e := range slices.Backward(d.journal) {
		if e.Kind == evStart && slices.Contains(pids, e.PID) {
			d.note(event{Kind: evKillWorker, PID: e.PID})
			if p, err := os.FindProcess(e.PID); err == nil {
				p.Kill() // fails if the process has just been recycled
			}
			return
		}
	}
}

func (d *driver) cutConnection(i int) {
	m := d.members[i]
	d.during(cutConnection, func() {
		m.proxy.Stop()
		m.UntilNode("broker", "has noticed the cut", func(n *supervisor.Node) bool { return n.State != "connected" })
		if err := m.proxy.Start(); err != nil {
			d.t.Fatal(err)
		}
		m.Healthy()
	})
}

// killInstance reads the records before the restart, to see the jobs that are done and not yet acked.
func (d *driver) killInstance(i int) { d.killAndRestart(i, func() { _ = d.readRecords() }) }

func (d *driver) killAndRestart(i int, beforeRestart func()) {
	d.during(killInstance, func() {
		d.members[i].Kill()
		beforeRestart()
		d.start(i)
		d.members[i].Healthy()
	})
	if d.has(viaOutbox) {
		d.notBefore = max(d.notBefore, now().add(outboxLease))
	}
	if d.throttle != (throttle{}) {
		d.notBefore = now().add(throttleReset)
	}
}

// killWheneverStarted kills the instance each time it starts the poison job, as the memory
// limit of a container would.
func (d *driver) killWheneverStarted(poison *job, neighbors []*job) {
	const maxKills = 20 // docs/reference/workers.md: five, and up to four for each further instance
	d.publish(append([]*job{poison}, neighbors...)...)
	var killed event
	for range maxKills {
		d.waitFor(func() bool {
			d.takeDeadLetters()
			return d.lastStart[poison.Key] != killed || d.ended(poison)
		})
		if d.lastStart[poison.Key] == killed {
			break
		}
		killed = d.lastStart[poison.Key]
		d.killInstance(killed.Instance)
	}
	d.release(poison)
}
