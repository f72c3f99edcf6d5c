// Package backup tests `magne-actors backup` through the installed program. It has only tests.
//
// TestBackupsAtRandomMoments backs up a Go program while it runs jobs with delays, retries, limits, unique keys,
// durable steps, signals and dead letters. Large messages make its broker compact the log meanwhile. The test starts
// each backup, and accounts for every job and signal whose send had returned before that backup began.
//
//	go -C test test ./backup                                      # a few backups
//	MAGNE_TEST_SEED=random go -C test test ./backup -v -timeout 1h -run Random -seeds 20 -backups 10
//
// The seed determines the jobs and the pauses between backups, but not the timing of the program.
package backup
