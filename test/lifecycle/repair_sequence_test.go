package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// This file draws sequences in which an operator repairs jobs.

// The operations of these sequences, besides those in sequence_test.go. pause and resume apply to the pool of the members.
const (
	sendDirectly     = "send directly" // like the outbox, without asking the store
	fix              = "fix"           // no job that has been sent fails any more
	cancelAndUndo    = "cancel and undo"
	replayCancelled  = "replay --reason cancelled"
	replayMembers    = "replay the members"
	replayEverything = "replay both pools" // without a pause between the commands
	show             = "show"
	duplicate        = "export and import"
	startNow         = "reschedule --in 0s"
	startAll         = "reschedule --all --in 0s"
	postpone         = "reschedule --in 2h"
)

// The kinds of jobs.
const (
	single  = "single"
	chain   = "chain"
	strict  = "strict"  // gathers two members, and fails unless they have succeeded
	lenient = "lenient" // gathers two members, and returns whatever they have returned
)

// The parts of jobs. Each is a task or a durable step.
const (
	whole      = "whole"
	firstJob   = "first job"
	secondJob  = "second job"
	firstStep  = "first step"
	member1    = "member 1"
	member2    = "member 2"
	secondStep = "second step"
)

var partsOf = map[string][]string{
	single:  {whole},
	chain:   {firstJob, secondJob},
	strict:  {firstStep, member1, member2, secondStep},
	lenient: {firstStep, member1, member2, secondStep},
}

func isMember(part string) bool { return part == member1 || part == member2 }

type repairStep struct {
	op, id string

	kind    string
	delayed bool   // by an hour
	fails   string // the part that fails permanently, until the next fix
	retries string // the part whose first attempt fails, with a backoff of an hour
}

func (s repairStep) String() string {
	return zeroFields.ReplaceAllString(strings.TrimPrefix(fmt.Sprintf("%#v", s), "lifecycle.repairStep"), "")
}

// drawRepairs uses only a few operations and kinds in each sequence, so that they meet each other often.
func drawRepairs(seed uint64) []repairStep {
	r := rand.New(rand.NewPCG(seed, 0))
	pick := func(values ...string) string { return values[r.IntN(len(values))] }
	groups := [][]string{
		{send, send, replayOne},
		{send, sendDirectly, replayAll, replayOne},
		{replace, replace, startNow, postpone},
		{replace, jobCancel, replayOne, delayedCancel},
		{sendDirectly, sendDirectly, jobCancel, jobCancel, startNow},
		{pause, jobCancel, resume, replayOne, replayMembers},
		{pause, cancelAndUndo, jobCancel, replayCancelled},
		{replayMembers, replayEverything, fix, replayEverything},
		{duplicate, send, show, drop, replayOne},
		{delayedCancel, startNow, startAll, show},
	}
	ops := []string{fix}
	for range 3 {
		ops = append(ops, groups[r.IntN(len(groups))]...)
	}
	kinds := []string{pick(single, single, chain, strict, lenient), pick(single, chain, strict)}
	steps := make([]repairStep, 6+r.IntN(10))
	for i := range steps {
		s := repairStep{op: pick(ops...), id: pick("a", "a", "a", "a", "b")}
		switch {
		case i == 0:
			s.op = pick(send, pause, send)
		case i == 1 && steps[0].op == pause:
			s.op = send
		}
		switch s.op {
		case send, sendDirectly, replace:
			s.kind = pick(kinds...)
			s.delayed = r.IntN(5) < 2 && i > 0 || s.op == sendDirectly && r.IntN(2) == 0
			s.fails = pick(append([]string{""}, append(partsOf[s.kind], partsOf[s.kind]...)...)...)
			s.retries = pick(append([]string{"", "", "", ""}, partsOf[s.kind]...)...)
		case fix, pause, resume, replayAll, replayCancelled, replayMembers, replayEverything, startAll:
			s.id = ""
		}
		if s.kind == lenient && isMember(s.fails) { // it would rightly end without that result
			s.fails = ""
		}
		if isMember(s.retries) {
			s.retries = ""
		}
		steps[i] = s
	}
	return steps
}
