package job

// The tasks of jobstore.Queue that manage the schedules and holds in the job store. Like TaskList, they need the
// permission store.readers, so their senders name their broker user.
const (
	TaskSchedule  = "magne.schedule"  // creates, changes or deletes a schedule
	TaskSchedules = "magne.schedules" // returns a page of the schedules
	TaskHold      = "magne.hold"      // holds or releases a key of a limit
	TaskHolds     = "magne.holds"     // returns the holds
)

// NamesItsSender reports whether a request for this task must have its sender's broker user as user_id.
func NamesItsSender(task string) bool {
	switch task {
	case TaskList, TaskSchedule, TaskSchedules, TaskHold, TaskHolds:
		return true
	}
	return false
}
