package treeview

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/treequery"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// above replaces an error text that the previous sentence already contains.
const above = "the error above"

// because returns the node's last error as a suffix that gives the reason for a sentence.
func (w *why) because(n *supervisor.Node) string {
	if n.LastError == "" {
		return ""
	}
	return ": " + w.reason(n)
}

// before returns the node's last error as a suffix that presents it as a past event.
func (w *why) before(n *supervisor.Node) string {
	if n.LastError == "" {
		return ""
	}
	return "; its last error was " + w.reason(n)
}

// reason returns the node's last error, or "the error above" if it was just printed. Repeats are
// common: siblings usually fail in the same way, and a supervisor that gives up reports its child's
// error.
func (w *why) reason(n *supervisor.Node) string {
	text := strings.TrimPrefix(n.LastError, "supervisor: "+n.ID+" gave up: ")
	switch {
	case text == "":
		return "no error"
	case w.isDirectlyAbove(text):
		return above
	}
	return text
}

// short is the length up to which an error text is repeated instead of being replaced by "the error
// above".
const short = 24

// repeats reports whether an earlier sentence contains the text.
func (w *why) repeats(text string) bool { return quotes(strings.Join(w.lines, "\n"), text) }

// isDirectlyAbove reports whether a reader would take "the error above" to mean this text.
func (w *why) isDirectlyAbove(text string) bool {
	for _, line := range slices.Backward(w.lines) {
		if !strings.Contains(line, above) {
			return quotes(line, text)
		}
	}
	return false
}

// quotes reports whether the sentences contain a text that is not short, ignoring differences in durations.
func quotes(sentences, text string) bool {
	text = withoutDurations(clean(text))
	return len(text) > short && strings.Contains(withoutDurations(sentences), text)
}

var durations = regexp.MustCompile(`\b[0-9][0-9.]*(ns|µs|ms|s|m|h)\b`)

// withoutDurations removes durations such as 1.5s from a text.
func withoutDurations(text string) string { return durations.ReplaceAllString(text, "") }

// states counts the nodes by state, such as "2 backoff, 1 failed", in order of first appearance.
func states(nodes []*supervisor.Node) string {
	var words []string
	n := map[string]int64{}
	for _, c := range nodes {
		n[c.State]++
		if n[c.State] == 1 {
			words = append(words, c.State)
		}
	}
	for i, word := range words {
		words[i] = fmt.Sprintf("%d %s", n[word], word)
	}
	return strings.Join(words, ", ")
}

func value(p *int64) int64 {
	if p == nil {
		return 0
	}
	return *p
}

// quarantine explains suspects, the tasks that run alone because a worker died while running them.
// For a slot it names the suspect. For a router it counts the waiting suspects and then explains the
// slots.
func (w *why) quarantine(n *supervisor.Node) {
	q := n.Quarantine
	switch {
	case q == nil:
	case q.Group > 0:
		w.addf("%s runs a group of up to %d suspects (jobs whose worker died), to find the cause. It gets other jobs when they have finished.", n.ID, q.Group)
	case q.Lost > 0:
		w.addf("%s runs job %s alone: its worker died %s. It gets other jobs when this one has finished.", n.ID, cmp.Or(n.Task, "without id"), display.Times(q.Lost))
	case q.Kept:
		w.addf("%s gets no new jobs: it is reserved for a suspect (a job whose worker died), which runs alone after the current jobs finish.", n.ID)
	default:
		if q.Waiting > 0 {
			w.addf("%s to run alone, because a worker died while running each of them.", display.CountPhrase(q.Waiting, "job waits", "jobs wait"))
		}
		slots := slices.DeleteFunc(treequery.Flat(w.parent(n)), func(c *supervisor.Node) bool { return !isWorker(c) || c.Quarantine == nil })
		for _, c := range slots[:min(len(slots), maxCauses)] {
			w.quarantine(c)
		}
	}
}

// spool adds the messages that wait on disk for the broker. For a router it uses the spool of the
// broker node, which holds the router's retries and dead letters.
func (w *why) spool(n *supervisor.Node) {
	if n.Kind == treenode.Router {
		n = w.session(n)
	}
	if n == nil || n.Spool == nil || n.Spool.Messages == 0 {
		return
	}
	s := n.Spool
	since := ""
	if s.Oldest != nil {
		since = ", the oldest for " + display.Age(w.now.Sub(*s.Oldest))
	}
	text := display.CountPhrase(s.Messages, "message waits", "messages wait") + " in the spool on disk" + since
	if s.Retrying > 0 {
		text += fmt.Sprintf("; the broker has refused or returned %d of them", s.Retrying)
	}
	if s.LastError != "" {
		text += ": " + s.LastError
	}
	w.addf("%s. They are published as soon as the broker accepts them.", text)
}

// ended explains a router that has deliveries in flight but no running or queued task. That happens
// when the broker does not confirm the retries and dead letters.
func (w *why) ended(router *supervisor.Node) {
	if router.Kind != treenode.Router || value(router.InFlight) == 0 || value(router.Running)+value(router.Queued) > 0 {
		return
	}
	if c := router.Consumer; c != nil && (c.State == treenode.Blocked || router.LastError != "") || router.State != treenode.Paused && router.State != treenode.Consuming {
		return // another sentence already explains this
	}
	for _, n := range treequery.Flat(w.parent(router)) {
		if isWorker(n) && value(n.Running)+value(n.Queued) > 0 {
			return
		}
	}
	for _, x := range supervisor.Warnings(w.root) {
		if x.Kind == warning.StoreSlow && router.ID == "router:"+x.Name {
			return // that warning names the cause
		}
	}
	w.addf("No job is running: the jobs of its %s have finished. They wait for a retry, or for the broker to confirm their retries and dead letters. "+
		"If this persists, check whether the dead-letter queue is full or has no leader.",
		display.CountPhrase(value(router.InFlight), "delivery", "deliveries"))
}
