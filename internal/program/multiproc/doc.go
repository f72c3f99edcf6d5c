// Package multiproc implements `processes: N`. It runs several replicas of the program, each as a
// supervised OS process, and presents them as one instance with one supervision tree, log, event list
// and set of operations.
//
//	g, err := multiproc.New(multiproc.Options{N: 3, Command: []string{exe, "run", "-c", file}, Dir: dir, Host: host, ...})
//	...
//	source.Tree, source.Operator = g.Tree, g
//	err = g.Run(ctx)
//
// A replica serves the control API on the socket named in its environment, and logs JSON lines.
// Replicas are numbered from 1. Node ids, log attributes and metric labels call a replica a "copy":
// the node of replica 2 is copy/2, and its worker mail/3 appears as mail/3@2.
//
// # Guarantees
//
// The supervisor restarts a replica that exits unexpectedly, within its backoff and intensity. It
// does not keep restarting one whose exit status shows that a restart would not help.
//
// The replicas are processes of an osproc.Host, so they die with this process, even after kill -9.
//
// Run returns when all replicas have exited. When its context ends, all replicas get SIGTERM, and
// those still running after Options.Grace are killed. Abort ends them within three seconds.
//
// A snapshot queries all replicas concurrently and waits for at most half a second. For a replica
// that does not respond, it shows the last known tree and marks it as stale.
//
// A command for a pool goes to all replicas, or to one if the name has its number, as in mail@2. It
// succeeds only if all of them carry it out, and its error names those that failed. Commands are
// replayed to a restarted replica as soon as it responds. Until then, a paused pool may briefly take
// jobs.
//
// All methods are safe for concurrent use.
package multiproc
