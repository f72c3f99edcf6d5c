// Package queuecmd has the commands for messages that lie somewhere, or are to: publish,
// queue, dlq (dead letters), delayed (tasks that wait for their time) and spool (messages
// that wait on the disk for their broker).
//
// All but publish look at messages by taking them and giving them back: the broker has
// them all the time, and a command that is killed loses nothing. What is changed is a copy
// that the broker has confirmed before the original is acked. A command blocks until it is
// done, its --timeout is over or a signal comes, and closes what it has opened.
//
// Each constructor returns a command for one run; tests execute it with a term.Env of
// their own.
package queuecmd
