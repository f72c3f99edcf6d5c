package doctor

import (
	"slices"

	"github.com/magne-actors/magne-actors/internal/program/probe"
	"github.com/magne-actors/magne-actors/internal/warning"
)

// probed reports what has become of the probe's test messages.
func (o *findings) probed(f *Facts) {
	r := f.Probe
	if r == nil {
		return
	}
	refused := r.PublishWarning()
	switch {
	case r.Confirmed:
		o.add(Info, "probe", "", "", "the broker has confirmed a test message")
	case r.Refused != nil:
		o.add(Unknown, "probe", "", "raise the broker's limit on connections", "no test message was sent: %v", r.Refused)
	case r.PublishError == "", slices.ContainsFunc(o.list, func(l Finding) bool { return l.Check == "alarm" }):
	case r.Blocked:
		o.add(Error, "alarm", "", refused.Remedy, "the broker blocks all publishers: %s", r.PublishError)
	default:
		o.add(Error, "probe", "", refused.Remedy, "%s", refused.Cause)
	}
	faults := r.DelayWarnings()
	for _, w := range faults {
		severity := Error
		if w.Kind == warning.DelaysMissing {
			severity = Warning // another client may be declaring them just now
		}
		o.add(severity, "delays", "", w.Remedy, "%s", w.Cause)
	}
	if r.DelaysTested && len(faults) == 0 {
		o.add(Info, "probe", "", "", "test messages have come back from the delay queues")
	}
	if r.Untested != "" {
		o.add(Unknown, "probe", "", probe.UntestedRemedy, "the broker does not permit the test of %s", r.Untested)
	}
}
