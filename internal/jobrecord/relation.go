package jobrecord

// Relation says what a message is to the job that the status of its id shows.
type Relation string

// The values of Relation.
const (
	Unrecorded Relation = ""          // its pool keeps no records, so different jobs may share its id
	NoRecord   Relation = "no_record" // its id has no record in its queue
	OwnJob     Relation = "own"       // it is a message of that job
	EditedJob  Relation = "edited"    // it is a dead letter of that job, whose task or arguments were changed since
	OtherJob   Relation = "other"     // it belongs to another job with the same id
)

// BelongsToJob reports whether the record of the message's id describes its job.
func (r Relation) BelongsToJob() bool { return r == OwnJob || r == EditedJob }

// Located describes a job that an id means. An id has one for each queue in which it has a record.
type Located struct {
	ID    string `json:"id"`
	Step  string `json:"step"` // the id of the job's message, which differs from ID for a later step of a chain
	Queue string `json:"queue,omitempty"`
	State string `json:"state"`

	Restorable bool `json:"restorable,omitempty"` // it is cancelled, and has not reached a worker since
	Suspended  bool `json:"suspended,omitempty"`
	HasSeveral bool `json:"has_several,omitempty"` // more than one message with its id is known to wait, and may run
}
