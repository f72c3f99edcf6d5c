package storetest

import (
	"database/sql"
	"testing"
)

// Case is a test that runs on an empty database of any kind.
type Case struct {
	Name string
	Run  func(t *testing.T, db *sql.DB)
}

// Run runs the cases as parallel subtests of t. Each case calls empty to get a database of its own.
func Run(t *testing.T, cases []Case, empty func(*testing.T) *sql.DB) {
	for _, c := range cases {
		t.Run(c.Name, func(t *testing.T) {
			t.Parallel()
			c.Run(t, empty(t))
		})
	}
}

// Cases returns all cases of the suite.
func Cases() []Case {
	return []Case{
		{"schema", testSchema},
		{"each task has its figures", testTaskFigures},
		{"several instances migrate at once", testConcurrentMigrations},
		{"a column that has disappeared is added again", testRestoreOfAnOlderSchema},
		{"claims", testClaims},
		{"a large batch keeps its texts and its order", testLargeBatch},
		{"lease", testLease},
		{"the database has lost a claim", testLostClaim},
		{"one of many claims wins", testRace},
		{"unique keys", testKeys},
		{"list and sweep", testListAndSweep},
		{"an id in several queues", testCopies},
		{"cancelling an id in several queues", testCancelCopies},
		{"one claim wins in each queue", testRaceOfCopies},
		{"the sweep keeps cancellations", testSweepOfCancellations},
		{"the sweep keeps chains", testSweepOfChains},
		{"keep_failed is shorter than keep", testShortKeepFailed},
		{"the sweep deletes many pages of records", testSweepOfManyPages},
		{"the sweep does not read old records that stay again and again", testSweepKeepsItsPosition},
		{"the history of failed attempts", testHistoryOfAttempts},
		{"many calls wait at once", testManyWaiters},
		{"the count of waiting jobs skips old records", testCountWaiting},
		{"counts and lists agree on the kinds of waiting records", testSplitWaiting},
		{"the search finds the text that a list shows", testGrepFindsDisplayedText},
		{"a record keeps the latest traceback", testLatestTraceback},
		{"many jobs are cancelled at once", testCancelAll},
		{"the sweep finishes an interrupted cancellation", testSweepFinishesCancellation},
		{"the own dead letter of a record", testOwnLetters},
		{"the dead letter of a job that was sent again", testLettersOfEarlierJobs},
		{"a delayed job that is sent twice", testSentTwice},
		{"only the retry of a step is rescheduled", testStepRetries},
		{"replayed jobs", testReplayed},
		{"the late outcome of a replaced job", testLateOutcomeOfAReplacedJob},
		{"a job is sent again", testRepeatedSend},
		{"an edited job keeps its record in a bulk replay", testBulkReplayOfAnEditedJob},
		{"a cancellation in another queue", testCancellationInAnotherQueue},
		{"commands list and delete a backlog", testListBacklog},
		{"deleted jobs", testCancelDeleted},
		{"observations give the same record in any order", testObservationsInAnyOrder},
		{"observations keep a cancellation", testObservedCancellation},
		{"the observed failure of a dependency", testObservedFailureOfADependency},
		{"observations do not change the record of a claimed job", testObservationOfAClaimedID},
		{"an undo can leave the observed records cancelled", testUndoBesideObservations},
		{"a job replaces one that has not started", testReplaceWaiting},
		{"a replacement waits for a job that has started", testReplaceStarted},
		{"a replacement is not deferred until the timeout of a wait that has ended", testReplaceResumed},
		{"simultaneous replacements get different revisions", testRevisionsDiffer},
		{"the sweep keeps only the revision of a replacement", testSweepOfReplacements},
		{"a change of a schedule sends the due run first", testChangeSendsTheDueRunFirst},
		{"a slow change of a schedule does not redefine a run that was sent", testSlowChangeOfASchedule},
		{"a late request for a schedule does not undo a later call", testLateRequestForASchedule},
		{"the sweep of schedules follows a clock that was set back", testSweepOfSchedules},
		{"the list of schedules", testListSchedules},
		{"a reservation of schedules leaves out busy queues", testReserveSchedules},
		{"two instances send many schedules", testTwoInstancesSendSchedules},
	}
}

// DriverCases returns the few cases that depend most on the database driver, for a quick test of one.
func DriverCases() []Case {
	return []Case{
		{"schema", testSchema},
		{"migrations", testRestoreOfAnOlderSchema},
		{"a large batch", testLargeBatch},
	}
}
