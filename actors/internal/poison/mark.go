package poison

import "math/bits"

// Mark is the number of further crashes after which a suspect becomes a dead letter. The suspect's
// message carries it in a header. It is 0 or Watched for a job that is no suspect.
type Mark int

// Watched marks a message that has returned often, for unknown reasons. It runs like any other. From
// now on it is republished whenever it is returned on purpose, so its next redelivery is evidence of a
// crash.
const Watched = maxMark

const (
	// aloneMarks is how many crashes a suspect must cause as the only suspect in the instance.
	aloneMarks Mark = 3
	maxMark    Mark = 30

	// A message is marked when it has returned this often. Pauses, deployments and commands that read
	// the queue return messages too, and a marked message loses its place in the queue. The lower number
	// therefore applies only to the pattern of a crash loop; see Delivery.suspicious.
	crashLoopReturns = 4
	manyReturns      = 16
	// lastReturns is how close to its delivery limit any message is marked.
	lastReturns = 2
	// manyCrashes is how many crashes in the crash log show that checks do not isolate the cause.
	manyCrashes = 6
)

// Valid reports whether m is Watched or the mark of a suspect.
func (m Mark) Valid() bool { return m > 0 && m <= maxMark }

// IsSuspect reports whether m is the mark of a suspect.
func (m Mark) IsSuspect() bool { return m.Valid() && m != Watched }

// Alone reports whether the suspect must be the only one in its instance.
func (m Mark) Alone() bool { return m.Valid() && m <= aloneMarks }

// GroupSize returns how many suspects an instance may hold together with this one, including itself.
func (m Mark) GroupSize() int { return 1 << max(m-aloneMarks, 0) }

// Crashes returns the value of Check.Crashes for a suspect that is alone. Its last check is the longest
// that there is.
func (m Mark) Crashes() int { return 1 + 3*int(aloneMarks-m) }

// firstMark returns the mark of a new suspect in a pool that runs that many jobs concurrently. Its group
// has half as many. A group of one would hold up the instance, so in a small pool it has two.
func firstMark(slots int) Mark {
	if slots == 1 {
		return aloneMarks
	}
	return min(aloneMarks+Mark(max(bits.Len(uint(slots-1))-1, 1)), Watched-1)
}

// Delivery describes a message that has been delivered before.
type Delivery struct {
	Mark    Mark
	Returns int // how often it has returned to its queue
	Limit   int // the queue's delivery limit
	Crashes int // the crashes in the crash log during which it was running

	Slots  int   // how many jobs its pool runs concurrently
	Number int64 // how many deliveries the pool has had, including this one
	Held   int   // how many deliveries the pool holds, including this one

	MarkedHere   Mark // the mark that this process has given to the job before, or 0
	ReturnedHere bool // this instance has just returned messages, or has lost its consumer
	HasCrashLog  bool // the crash log outlasts a restart, so it shows which jobs were running in a crash
}

// SuspectMark returns the mark by which this instance restricts the job, or 0 if it does not. An
// instance with a crash log accepts a mark only if it has itself crashed while running the job.
func (d Delivery) SuspectMark() Mark {
	unconfirmed := d.HasCrashLog && d.Crashes == 0
	if unconfirmed || !d.Mark.IsSuspect() {
		return 0
	}
	return d.Mark
}

// Decision says what becomes of a redelivered message.
type Decision uint8

// The decisions.
const (
	Keep       Decision = iota // it keeps its place and its mark
	Republish                  // it is republished with a new mark
	DeadLetter                 // it is a poison message
)

// Decide returns the decision about d, and the mark that the message has afterwards.
//
// A marked message is republished whenever it is returned on purpose. Its redelivery therefore means
// that an instance has ended, or has lost its connection, while it held the message.
func (d Delivery) Decide() (Decision, Mark) {
	switch mark := d.SuspectMark(); {
	case mark != 0 && d.ReturnedHere:
		return Keep, d.Mark
	case d.Mark.Valid() && d.Mark <= d.MarkedHere:
		// Another instance may keep losing the message without a crash, as at a consumer timeout. So each
		// process counts only one return, and then runs the job itself.
		return Keep, d.Mark
	case mark == 1:
		return DeadLetter, 0
	case mark != 0:
		return Republish, min(mark-1, firstMark(d.Slots)) // a stored mark may be just below Watched
	case d.Crashes >= manyCrashes:
		return Republish, firstMark(d.Slots)
	case d.ReturnedHere || d.HasCrashLog:
		return Keep, d.Mark
	case d.Mark == Watched:
		return Republish, firstMark(d.Slots)
	case d.suspicious():
		return Republish, Watched
	default:
		return Keep, 0
	}
}

// suspicious reports whether the message has returned so often that it may be crashing the instances.
func (d Delivery) suspicious() bool {
	switch {
	case d.Returns >= max(d.Limit-lastReturns, 2):
		return true
	case d.Slots > 1 && d.Number <= int64(d.Slots):
		// After a crash, the jobs that were running are the first that the next instance receives. A pool
		// with one slot is left out, because it promises to keep the order.
		return d.Returns >= crashLoopReturns
	default:
		return d.Held <= d.Slots && d.Returns >= manyReturns // a job that has to wait was probably not running
	}
}
