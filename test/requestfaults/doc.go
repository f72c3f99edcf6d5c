// Package requestfaults fails each request of an instance in turn, and checks that no job is lost, repeated or changed.
// It has only tests.
//
// Instances reach PostgreSQL and the broker through proxies that split both protocols into requests: statements,
// publications and acks. A scenario sends jobs, and leads them from one checkpoint to the next. A checkpoint is a state
// that lasts, such as "the job waits for the signal of round 2". The scenarios reuse ids and the names of steps, so
// that a request from an earlier round or job can do harm.
//
// TestEachRequest runs each scenario once to list its requests, and then once for each request and fault. In each
// fault, the instance loses the request's connection:
//
//	lost                      the server does not get the request
//	unanswered                it gets the request, and the instance gets no answer
//	outage                    after either, the server refuses connections for a moment
//	late-by-N                 it gets the request after N later ones
//	late-until-checkpoint-N   it gets the request at a later checkpoint; for an ack, it redelivers the message then
//	repeated                  it gets the statement after each later write, and at each checkpoint
//	cut-off                   one of two instances has neither server for longer than a lease
//
// On RabbitMQ, statements get only one of these faults. The client's own connection never fails. The pool of the
// scenario "celery" has Celery's messages and records, and a task in Go.
//
// The test checks the job's record at each checkpoint, and again after a late request. The tasks check that they get
// the signals and step results of their own round. A recorded step or a successful job may run again only if the
// proxy has seen an instance go without the database for half a lease. The proxy measures that, so a busy machine
// does not fail the test.
//
// `make request-faults` runs TestEachRequest. TestKnownCases has the cases that have failed in earlier releases, and
// runs in `make test-all`. A case that fails logs its requests and events. To repeat it, pass its name:
//
//	go -C test test ./requestfaults -sweep -run 'TestEachRequest/embedded/restart$/ack_magne.signal-1/lost$'
//
// The order of concurrent requests varies, so the same name does not always select the same request.
package requestfaults
