// Package jobrecord has the requests to the job store and the results that only the runtime uses: the origin of
// a message, the backlog of a limit, and the counts and summaries of job records. They are here so that a package
// can use them without linking package jobstore. It imports only the standard library.
package jobrecord
