// Oneshot is the task of the workload oneshot, which magne-actors starts once for each job. It reads
// the job's arguments from stdin, records the job as done, and exits.
//
// It is not a shell script, because a shell would need further processes to write the time into the tally.
package main
