package task

import "strconv"

// FailureHookSuffix makes the name of a task's failure hook. When a job of the task "export" becomes a
// dead letter and its pool has a task "export:on_failure", that task gets a job with the same arguments.
const FailureHookSuffix = ":on_failure"

// Failure tells a failure hook why a job has failed for good.
type Failure struct {
	JobID   string // the id of the job that has failed
	Reason  string // the reason of its dead letter, such as max_attempts, timeout or worker_lost
	Kind    string // the kind of its last error; see ErrorKind
	Message string // the beginning of that error's text
	Attempt int    // the number of its last attempt
}

const failureHeader = "magne-failed-"

// Headers returns the headers that carry f in the job of a failure hook.
func (f Failure) Headers() map[string]string {
	return map[string]string{
		failureHeader + "id": f.JobID, failureHeader + "reason": f.Reason, failureHeader + "kind": f.Kind,
		failureHeader + "message": f.Message, failureHeader + "attempt": strconv.Itoa(f.Attempt),
	}
}

// FailureOf returns the Failure in the job of a failure hook. It is zero for any other job.
func FailureOf(m *Message) Failure {
	header := func(name string) string { return m.Headers[failureHeader+name] }
	attempt, _ := strconv.Atoi(header("attempt")) // 0 if there is none
	return Failure{JobID: header("id"), Reason: header("reason"), Kind: header("kind"), Message: header("message"), Attempt: attempt}
}
