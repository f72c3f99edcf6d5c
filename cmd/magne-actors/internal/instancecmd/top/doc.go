// Package top is the terminal UI of `magne-actors top`: a live view of a running instance's
// supervision tree, with rates.
//
//	err := top.Run(ctx, top.Options{Fetch: fetch, Inspect: client.Inspect, Operator: client}, os.Stdin, os.Stdout)
//
// Measure computes a Sample with rates from two Snapshots; `top -o json` prints those.
//
// # Guarantees
//
// The goroutine that reads keys and draws never blocks. Snapshots are fetched in bubbletea commands,
// one at a time and each with a deadline. While the instance is unreachable, the last tree stays on
// the screen under a line that says since when, and the fetch is retried at every interval.
//
// A Model depends only on its messages and the clock in its Options; it reads neither the environment
// nor the terminal. View draws only the visible lines, so a key press costs the same with ten nodes
// as with 10,000.
//
// No line is wider than the window. Control characters from the instance are escaped, because error
// texts come from tasks.
//
// Every change to the instance requires an answer to a prompt that names its target.
package top
