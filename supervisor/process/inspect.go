package process

import (
	"fmt"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Inspect adds the state of the slot and its process to n. Use it as supervisor.Child.Inspect. It
// does not ask the actor. For System.Inspect, it also adds the details of the last exits.
func (s *Slot) Inspect(n *supervisor.Node) {
	done := s.done.Load()
	failed := s.failed.Load()
	n.TasksDone = &done
	n.TasksFailed = &failed
	c := s.current.Load()
	n.Generation = s.generation.Load() // read second, so that it is never older than the process
	n.StopsFirst = s.opts.Load().StopFirst
	s.inspectExits(n)
	if text := s.lastError.Load(); text != nil {
		n.LastError = *text
	}
	for _, each := range *s.children.Load() {
		each.addUsage(n)
	}
	if c == nil {
		if n.State == treenode.Up && !n.StopsFirst && s.StartError() != nil {
			n.State = treenode.Backoff
		}
		showStarting(n)
		return
	}
	n.Since = &c.began // show the age of the process, not that of the slot
	if p := c.proc.Load(); p != nil {
		pid := p.PID()
		n.PID = &pid
	}
	n.LogDropped = c.droppedLogs()
	if t := c.head.Load(); t != nil {
		began := t.began
		n.Task = t.label()
		n.TaskName = t.name
		n.TaskSince = &began
		if p := c.progress.Load(); p != nil && p.ID == t.frameID {
			n.Progress = progress(p)
		}
	}
	n.Running = new(s.running.Load())
	phase := c.phase.Load()
	if step := c.step.Load(); step != nil && phase == childBooting {
		n.Step = *step
	}
	s.inspectState(n, phase)
	if reason := c.failing.Load(); reason != nil {
		n.Detail += ", being replaced: " + *reason
	}
}

// addUsage adds the process, its resources and its overdue tasks to the totals of its slot.
func (c *child) addUsage(n *supervisor.Node) {
	if c.proc.Load() == nil {
		return
	}
	select {
	case <-c.dead:
		return
	default:
	}
	n.Processes++
	n.RSS += c.rss.Load()
	n.CPU += float64(c.cpu.Load()) / 10
	count, oldest := c.tasks.countOverdue()
	if count == 0 {
		return
	}
	o := &n.Overdue
	if o.Count == 0 || oldest.since.Before(o.Since) {
		o.Task = oldest.call.label()
		o.TaskName = oldest.call.name
		o.Since = oldest.since
	}
	o.Count += count
}

// showStarting is for a slot without a ready process. Its actor may be up, but it cannot run a task.
func showStarting(n *supervisor.Node) {
	if n.State == treenode.Up {
		n.State = treenode.Starting
	}
}

// inspectState describes what the process is doing.
func (s *Slot) inspectState(n *supervisor.Node, phase int32) {
	switch phase {
	case childBooting:
		showStarting(n)
		if n.Step != "" {
			n.Detail = fmt.Sprintf("step %q", n.Step)
		}
	case childDraining:
		n.Detail = "draining"
	case childStopping:
		n.Detail = "ending its process"
	default:
		n.Detail = activity(n)
	}
	if others := len(*s.children.Load()) - 1; others > 0 {
		n.Detail += fmt.Sprintf(", %d more starting or exiting", others)
	}
	if late := s.lateFrames.Load(); late > 0 && n.InDetail {
		n.Detail += fmt.Sprintf(", %d frames late or unknown", late)
	}
}

// droppedLogs returns how many output lines and log frames of the process the rate limit has dropped.
func (c *child) droppedLogs() int64 {
	n := c.unlogged.Load()
	if p := c.proc.Load(); p != nil {
		n += p.Dropped()
	}
	return n
}

// activity describes what a ready process is doing.
func activity(n *supervisor.Node) string {
	switch {
	case n.TaskSince == nil:
		return "idle"
	case n.Progress == "":
		return "busy " + n.TaskName
	}
	return "busy " + n.TaskName + " " + n.Progress
}

func progress(f *mwp.Frame) string {
	text := fmt.Sprintf("%.0f%%", f.Percent)
	if f.Message != "" {
		text += " " + clip.Text(f.Message, 80)
	}
	return text
}

func (s *Slot) inspectExits(n *supervisor.Node) {
	exits := *s.exits.Load()
	if len(exits) == 0 {
		return
	}
	n.LastExit = exits[len(exits)-1].line()
	n.LastExitWhy = exits[len(exits)-1].Why
	if !n.InDetail {
		return
	}
	for _, a := range slices.Backward(exits) {
		n.Exits = append(n.Exits, a.node())
	}
}

// recordExit adds an exit to the list of recent exits. It needs no lock, because a slot has one actor
// at a time.
func (s *Slot) recordExit(a Autopsy) {
	old := *s.exits.Load()
	list := append(slices.Clone(old[max(0, len(old)-maxExits+1):]), a)
	s.exits.Store(&list)
}

// crashReport completes a crash report with the data that the state machine does not have.
func (c *child) crashReport(a Autopsy) Autopsy {
	if where := c.wchan.Load(); where != nil {
		a.Wchan = *where
	}
	if reason := c.failing.Load(); reason != nil {
		a.Reason = *reason
	}
	if a.Exit.Ended.IsZero() { // the process never started
		a.Exit.Ended = time.Now()
		a.Exit.Started = a.Exit.Ended
	}
	return a
}

// line summarizes the exit in one line: the status, the cause, the task or startup step, and the
// error or the line of output that explains the exit.
func (a Autopsy) line() string {
	text := a.Exit.String()
	if a.Exit.PID == 0 {
		text = "not started"
	}
	if a.Why != "" {
		text += " (" + a.Why + ")"
	}
	if a.Task != "" {
		text += fmt.Sprintf(", task %s for %v", a.Task, a.For.Round(time.Millisecond))
	}
	if a.Reason != "" {
		text += ", replaced because " + a.Reason
	}
	if a.Step != "" {
		text += fmt.Sprintf(" at step %q", clip.Text(a.Step, 80))
	}
	switch output := osproc.ErrorLine(a.Exit.Tail); {
	case a.Error != "":
		text += ": " + clip.Text(a.Error, 200)
	case output != "" && a.Why != "":
		text += fmt.Sprintf(": %q", clip.Text(output, 200))
	}
	return text
}

func (a Autopsy) node() supervisor.ProcessExit {
	e := supervisor.ProcessExit{
		Time: a.Exit.Ended, PID: a.Exit.PID, Text: a.Exit.String(), Why: a.Why, Error: a.Error,
		Code: a.Exit.Code, Core: a.Exit.Core, Swept: a.Exit.Swept, Task: a.Task, For: a.For, Step: a.Step, Wchan: a.Wchan,
		MaxRSS: a.Exit.MaxRSS, User: a.Exit.User, System: a.Exit.System,
	}
	if a.Exit.PID == 0 {
		e.Text = "not started"
	}
	if a.Exit.Signal != 0 {
		e.Signal = a.Exit.Signal.String()
	}
	for _, l := range a.Exit.Tail {
		e.Log = append(e.Log, l.Text)
	}
	return e
}
