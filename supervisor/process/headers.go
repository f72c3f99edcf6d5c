package process

import (
	"maps"
	"strconv"
	"strings"

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/task"
)

// frameHeader returns the headers for a task frame: those of the message, plus the magne-* headers
// that describe the delivery. It reuses h unless that is nil.
func frameHeader(h map[string]string, m *task.Message, maxLost int) map[string]string {
	if h == nil {
		h = make(map[string]string, len(m.Headers)+6)
	}
	clear(h)
	maps.Copy(h, m.Headers)
	set := func(name, value string) {
		if value != "" {
			h[name] = value
		} else if len(m.Headers) > 0 { // do not let a publisher forge one of these headers
			delete(h, name)
		}
	}
	set(mwp.HeaderID, m.ID)
	set(mwp.HeaderQueue, m.Queue)
	set(mwp.HeaderRedelivered, "")
	if m.Redelivered {
		set(mwp.HeaderRedelivered, "true")
	}
	set(mwp.HeaderLastAttempt, "")
	if m.LastAttempt && m.Published == nil { // Celery and Dramatiq count their own attempts
		set(mwp.HeaderLastAttempt, "true")
	}
	set(mwp.HeaderLost, "")
	set(mwp.HeaderLostWhy, "")
	set(mwp.HeaderLostOut, "")
	if m.Lost > 0 {
		set(mwp.HeaderLost, strconv.Itoa(m.Lost))
		set(mwp.HeaderLostWhy, lastCrash(m))
		if m.Lost >= maxLost {
			set(mwp.HeaderLostOut, "true")
		}
	}
	return h
}

// isSuspect reports whether a worker has died while running the job. For a job of a Celery or Dramatiq
// application, Lost leaves out the crashes of workers that ran other jobs too.
func isSuspect(m *task.Message) bool {
	return m.Lost > 0 || m.Published != nil && m.Published.Headers["x-magne-lost-among"] != nil
}

// lastCrash returns the cause of the last worker crash during this job, which the runtime has
// recorded in the message's headers.
func lastCrash(m *task.Message) string {
	header := func(name string) string {
		if m.Published != nil {
			text, _ := m.Published.Headers[name].(string)
			return text
		}
		return m.Headers[name]
	}
	if header("x-error-kind") == task.KindTimeout {
		return "timeout"
	}
	first, _, _ := strings.Cut(header("x-autopsy"), "\n")
	return first
}
