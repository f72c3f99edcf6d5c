// Package values checks that the values of sdk/testdata/values.json arrive unchanged, or that their reader gets an
// error. It passes each of them as an argument, a result, a step, a signal and an event to workers in Python, Node.js
// and Go, and to their fakes. It has only tests.
package values
