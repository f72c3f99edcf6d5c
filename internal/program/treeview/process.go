package treeview

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// process adds the fields that describe an OS process. Worker slots have them, and so does the root
// node.
func process(n *supervisor.Node, now time.Time, field func(name, text string)) {
	field("task", runs(n, now))
	if n.RSS > 0 {
		field("rss", display.ShortBytes(n.RSS))
		field("cpu", strconv.FormatFloat(n.CPU, 'f', 1, 64)+"%")
	}
	if !hasProcesses(n) {
		return
	}
	field("jobs done", display.Known(n.TasksDone))
	field("jobs failed", display.Known(n.TasksFailed))
	field("processes", orNone(n.Generation, strconv.FormatInt(n.Generation, 10)))
	field("log dropped", orNone(n.LogDropped, display.Count(n.LogDropped, "line")))
	field("step", clean(n.Step))
	field("last exit", clean(n.LastExit))
}

// lastError returns the most recent failure of a node. A slot replaces a crashed process without
// involving its supervisor, so LastExit can be newer than LastError. LastExit counts as a failure
// only if it has a cause, which a requested exit does not.
func lastError(n *supervisor.Node) string {
	if n.Kind == treenode.Slot && n.LastExitWhy != "" {
		return n.LastExit
	}
	return n.LastError
}

// exits writes how the most recent processes of a slot exited, each with its last lines of output.
func exits(b *strings.Builder, list []supervisor.ProcessExit) {
	for i := range list {
		x := &list[i]
		fmt.Fprintf(b, "\n%s  %s\n", x.Time.UTC().Format(time.RFC3339), clean(x.Text))
		for _, text := range []string{exitWhy(x), exitTask(x), exitUsage(x)} {
			if text != "" {
				b.WriteString("  " + text + "\n")
			}
		}
		for _, line := range x.Log {
			b.WriteString(strings.TrimRight("  | "+indented(line), " ") + "\n")
		}
	}
}

// exitWhy joins everything that is known about why a process exited.
func exitWhy(x *supervisor.ProcessExit) string {
	parts := make([]string, 0, 6)
	add := func(there bool, format string, args ...any) {
		if there {
			parts = append(parts, clean(fmt.Sprintf(format, args...)))
		}
	}
	add(x.Why != "", "%s", x.Why)
	add(x.Error != "", "%s", x.Error)
	add(x.Step != "", "while starting, at step %q", x.Step)
	add(x.Wchan != "", "it hung in %s", x.Wchan)
	add(x.Core, "there is a core dump")
	add(x.Swept > 0, "%s", display.CountPhrase(x.Swept, "process that it left behind was killed", "processes that it left behind were killed"))
	return strings.Join(parts, "; ")
}

func exitTask(x *supervisor.ProcessExit) string {
	if x.Task == "" {
		return ""
	}
	return fmt.Sprintf("it ran %s for %s", clean(x.Task), display.Age(x.For))
}

func exitUsage(x *supervisor.ProcessExit) string {
	if x.PID == 0 { // the process never started
		return ""
	}
	text := fmt.Sprintf("pid %d, cpu %s user, %s system", x.PID, display.Age(x.User), display.Age(x.System))
	if x.MaxRSS > 0 {
		text += ", at most " + display.ShortBytes(x.MaxRSS)
	}
	return text
}
