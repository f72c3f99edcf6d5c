// Package guard detects that a function ended with a panic or runtime.Goexit instead of returning.
// Without it, a panic on a background goroutine would crash the program, and a Goexit would leave
// another goroutine waiting forever for a result. Call runs the function synchronously, and Go runs it
// on a new goroutine.
package guard
