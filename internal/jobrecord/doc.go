// Package jobrecord has the requests to the job store and their results, as far as applications do not need
// them: the origin of a message, the backlog of a limit, and the counts and summaries of job records. Package
// store would have to export them for good. It imports only the standard library.
package jobrecord
