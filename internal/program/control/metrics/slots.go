package metrics

import "github.com/magne-actors/magne-actors/supervisor"

// collectSlot emits the metrics of one worker process. Values that are unknown, because the process
// is not running, are omitted.
func (c *Collector) collectSlot(e emitter, n *supervisor.Node) {
	pool, slot := splitWorkerID(n.ID)
	e.emit(c.fams.slotProcesses, float64(n.Processes), pool, slot)
	e.emit(c.fams.slotOverdue, float64(n.Overdue.Count), pool, slot)
	if n.RSS > 0 {
		e.emit(c.fams.slotMemory, float64(n.RSS), pool, slot)
		e.emit(c.fams.slotCPU, n.CPU/100, pool, slot)
	}
	for _, r := range []struct {
		result string
		n      *int64
	}{{"done", n.TasksDone}, {"failed", n.TasksFailed}} {
		if r.n != nil {
			e.emit(c.fams.slotTasks, float64(*r.n), pool, slot, r.result)
		}
	}
}
