package job

// Deleted holds the keyword arguments of a request "magne.cancel" without an id. It names jobs whose
// messages an operator has deleted from the delay queues. An instance of release 0.4.0 answers that the id is
// missing, whereas it would dead-letter a request with a new name.
type Deleted struct {
	Jobs []DeletedJob `json:"deleted"`
	// ByID is true if the operator selected the jobs by id. The jobs that have replaced them are then cancelled too.
	ByID bool `json:"by_id,omitempty"`
}

// DeletedJob identifies the job of a deleted message.
type DeletedJob struct {
	ID       string `json:"id"`
	Queue    string `json:"queue"`
	Revision int64  `json:"revision,omitempty"` // see HeaderRevision
}
