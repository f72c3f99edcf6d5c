// Package lifecycle tests random sequences of what applications and operators do to a few job ids. It has
// tests only.
//
// sequence_test.go draws a sequence, and driver_test.go carries it out with the Go SDK and the code behind
// the commands. The instances run in the test's process. With the embedded broker and SQLite, time is
// virtual, and both answer with a latency that is part of the sequence.
//
// # Running it
//
//	go -C test test ./lifecycle -run TestSequences -rapid.checks 1000   # new sequences, unless RAPID_SEED is set
//	go -C test test ./lifecycle -run TestOnServers -sequences 20        # RabbitMQ, PostgreSQL and two instances
//
// rapid shrinks a failing sequence to a few steps. The failure shows them as Go code, which you can add to
// TestKnownSequences. A sequence does not determine the order of goroutines, so a failure may need several
// runs to appear again.
//
// # The model
//
// model_test.go is a pure function of what was done and seen. It shares no code with the runtime, and takes
// its rules from the guides:
//
//   - vanished: an accepted job succeeds, is a dead letter, or has another documented end.
//   - refused: the first job of an id, and its last replacement, run unless they are stopped.
//   - cancelled: a cancelled job does not start, until a replay by id undoes that.
//   - superseded: a replaced job never starts, and no bulk replay takes an id from another job.
//   - overlap: the jobs of an id run one after the other.
//   - attempts: a job succeeds once, and its attempts and backoff hold however often it is sent.
//   - late: a due job starts while a worker is free and no limit applies.
//   - status: in the end no id is waiting, and its status is that of its last job.
//
// pending_model_test.go adds these rules:
//
//   - visible: after a send with record_queued or unless_pending, the id is neither unknown nor shows an old failure.
//   - shared: a send with unless_pending starts no job while one is pending, and leaves no dead letter of its own.
//
// A killed sender, a lost message, or a duplicate that may replace an expired or purged job hides when a job has
// got its id. Fewer rules then apply to that id, and TestQueuedAndPendingJobs has exact outcomes.
//
// views_test.go adds the rule that all views agree once nothing moves, also after a restart.
//
// # Early claims
//
// About a third of the sequences send some of their jobs behind fillers; see filler_test.go. Short fillers cause the
// job's early claim. If medium ones then take all slots, the job starts with that claim shortly before it ends. If long
// ones do, the claim is undone. TestSequencesReachEarlyClaimsAndTheirUndo checks that this happens.
//
// In virtual time, the rules cancelled and superseded allow a start only within 30 ms of the answer, so a job that starts
// with an early claim afterwards violates them. The rule late does not apply while fillers run. early_test.go checks
// each guarantee with exact times.
//
// # Backlogs
//
// The files backlog*_test.go do the same for bursts of limited jobs that are larger than a pool, on one and
// two instances. Each subtest is named after its seed. A failure shows Go code for TestKnownBacklogs.
//
//	MAGNE_TEST_SEED=500 go -C test test ./lifecycle -run TestBacklogs -backlogs 100        # the seeds 500 to 599
//	MAGNE_TEST_SEED=517 go -C test test ./lifecycle -run TestBacklogs -backlogs 1 -shrink  # with as few steps as possible
//
// The rules are:
//
//   - lost: a job runs, unless it is cancelled, replaced, expired, purged or redundant. A purge and `delayed cancel`
//     delete none of the jobs that are sent while they run.
//   - twice: no job starts twice, unless a shutdown has interrupted it.
//   - stopped: a cancelled, replaced or expired job does not start.
//   - purge: only the jobs that the pools hold survive a purge.
//   - limit: rate limits, quotas, max_running and unique keys hold.
//   - order: each key starts its oldest job first, as far as docs/throttles.md promises that. That includes
//     the next run of an interrupted job.
//   - blocked: a job of another task does not wait behind a backlog.
//   - late: jobs do not wait while both the workers and their limit are mostly unused.
//   - status: in the end, a job is done if it has run, and no job is waiting.
//   - views: delayed list, job status, status and the metrics show the same waiting jobs.
//
// # Repairs
//
// The files repair*_test.go send jobs, chains and gathers that give an id several messages, and repair them with the
// dlq, delayed and job commands. The instances come to rest after each step, so the model predicts exactly which tasks
// and steps run, how many jobs the command reports, and each id's status and result. In the end, a replay must give
// every job the result that it would have had without its failure or cancellation.
//
//	go -C test test ./lifecycle -run 'TestRepairs$' -repairs 500                        # the seeds 1 to 500
//	go -C test test ./lifecycle -run TestRepairsOnServers -repairs 500 -timeout 1h      # RabbitMQ, PostgreSQL and two instances
//	MAGNE_TEST_SEED=517 go -C test test ./lifecycle -run 'TestRepairs$' -repairs 1
//
// A failure shows its steps as Go code for TestKnownRepairs.
package lifecycle
