package requestfaults

import "testing"

// knownCases are the cases of TestEachRequest that have failed in earlier releases.
var knownCases = []struct {
	name     string
	scenario func(*trial)
	target   target
	fault    fault
}{
	{
		"an instance that was cut off records no step in a later round",
		restart((*trial).signal),
		target{"INSERT INTO magne_step", "charge of v1", 1},
		fault{cutOff: true, checkpoint: 1},
	},
	{
		"an instance that was cut off records no step in a replacement",
		replace,
		target{"INSERT INTO magne_step", "charge of v1", 1},
		fault{cutOff: true, checkpoint: 1},
	},
	{
		"a signal without a key that is redelivered two rounds later is not taken again",
		restart((*trial).signal),
		target{"ack magne.signal", "", 1},
		fault{checkpoint: 2},
	},
	{
		"a late statement of a signal without a key is not taken two rounds later",
		restart((*trial).signal),
		target{"INSERT INTO magne_step", "inbox:", 1},
		fault{checkpoint: 2},
	},
	{
		"a redelivered cancellation spares the replacement",
		cancelAndReplace,
		target{"ack magne.cancel", "", 1},
		fault{checkpoint: 2},
	},
	{
		"a late statement of a cancellation spares the replacement",
		cancelAndReplace,
		target{"INSERT INTO magne_job", "", 3},
		fault{checkpoint: 2},
	},
	{
		"a late deletion spares the steps of the new round",
		restart((*trial).signal),
		target{"DELETE FROM magne_step", "", 1},
		fault{checkpoint: 1},
	},
	{
		"a late suspension does not undo a signal",
		restart((*trial).signal),
		target{"INSERT INTO magne_suspended", "", 1},
		fault{repeated: true},
	},
	{
		"a late claim does not show a suspended job as running",
		restart((*trial).signal),
		target{"INSERT INTO magne_job", "running", 2},
		fault{checkpoint: 1},
	},
	{
		"an outage at the claim uses up no start of a quota",
		quota,
		target{"INSERT INTO magne_job", "", 2}, // the first is the sender's record
		fault{outage: true},
	},
}

func TestKnownCases(t *testing.T) {
	sites := newPool(t)
	cases := together{t: t}
	defer cases.Wait()
	for _, c := range knownCases {
		cases.run(c.name, func(t *testing.T) {
			if _, fired := sites.run(t, setup{twoInstances: c.fault.cutOff}, c.scenario, c.target, c.fault); !fired {
				t.Errorf("got no request like %+v, want one to fail", c.target)
			}
		})
	}
}
