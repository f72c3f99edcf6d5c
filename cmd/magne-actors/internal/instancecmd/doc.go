// Package instancecmd has the commands that look at a running instance or ask it for something,
// by way of its control API.
//
// A command is what it does with one answer (look); the flags that find the instance, the
// forms of the output and -w are the same for all. A command blocks until the instance has
// answered; with -w, and in top, until it is interrupted. Nothing is held between two
// requests.
package instancecmd
