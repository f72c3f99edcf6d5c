// Package combination tests random combinations of features against the installed program.
// It has tests only.
//
// A seed determines a scenario: the broker, the number of instances, the workers' language,
// the database, the pool's settings, the jobs, and a sequence of operator actions and faults. Half
// of the scenarios have no faults. The workers in testdata append the start and the end of each run
// to a journal, and the test appends what it does. The seed does not determine timing, so a
// failure may need several runs to appear again.
//
// # Running it
//
//	go -C test test ./combination                             # a few fixed seeds that cover every feature
//	MAGNE_TEST_SEED=random MAGNE_COMBINATION_SEEDS=100 go -C test test -timeout 1h ./combination
//
// MAGNE_TEST_SEED is the first seed, and MAGNE_COMBINATION_SEEDS is the number of seeds. A
// failure prints the scenario and the command that repeats it. With the flag -artifacts the
// journal and the instances' logs are kept; line numbers in a failure refer to the journal.
//
// MAGNE_COMBINATION_WITH, such as "job store,kill -9", skips the seeds that lack one of these
// features.
//
// To test another release, set MAGNE_COMBINATION_PROGRAM to the absolute path of its
// magne-actors and MAGNE_COMBINATION_SDK to that of its sdk folder.
//
// # The checker
//
// The checker is a pure function of the scenario, the journal, the replies, the job store's
// records, the instances' logs and the messages that remain on the broker. It shares no code with
// the runtime. Its rules are:
//
//   - outcome: each job succeeds, becomes a dead letter or expires, as the scenario planned. A job
//     whose outbox transaction was rolled back never appears.
//   - duplicates: a job runs an attempt twice only if its process was killed, or after a
//     connection cut, a broker restart or a kill -9 that was not over when the job was published.
//     Another job's timeout or cancellation is no such reason, even in the same process. A child
//     job or a retry may run more often if that fault has also made its sender run again.
//   - attempts: a job uses an attempt only when it fails by itself.
//   - replies: each caller gets one reply, which agrees with the outcome.
//   - payload: bodies, headers and the results in a chain arrive complete.
//   - start: no job starts before it is due, after it has expired, or after it was cancelled.
//     With a job store, a job counts as cancelled if the store has answered that it is.
//   - record: with a job store, each job ends with a final record that agrees with its outcome,
//     and does not start again once the record says done. An event has no record.
//   - unique: jobs with one key do not overlap, and are dropped only after a later run.
//   - concurrency, rate: the limits of processes, pools and throttles hold.
//   - pause: a paused pool starts no new job.
//   - order: with one worker and no fault, jobs finish in the order in which they were sent.
//   - idle: no worker is idle for eight seconds while a job waits.
//   - log: an instance logs an ERROR only if an earlier fault or a slow machine explains it.
//     log_test.go lists the errors of each cause.
//
// TestDurableSteps has fixed scenarios and its own rules besides log: each job ends as planned, and
// no step runs again or changes its value once a task has received that value. Five programs with
// durable tasks run among those jobs.
//
// The test measures the machine's load and extends its time limits accordingly. It does not
// check the order in which priorities and fair queuing start jobs; package actors does.
//
// # Adding a feature
//
// Add an entry to one of the tables in features_test.go. Its function can add a line to the
// pool's configuration (set), add jobs (mix), change a share of all jobs (some), or add an
// action (step):
//
//	{name: "watchdog", percent: 20, apply: func(g *generator) { g.set("watchdog: 30s") }},
//
// TestShortRunCoversEveryFeature then fails if no fixed seed has the feature, and suggests a
// seed. A feature that promises something new also needs a rule in the checker and a
// planted violation in planted_test.go.
package combination
