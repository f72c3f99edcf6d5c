// Package archtest holds the shape of the repository, as far as the compiler does not:
// which packages stay small for those who link them, where a goroutine may start, how long
// a function may be, how often the core of actors names a feature. It has tests only: one runs
// Check over the module with the rules of Project, another over a tree with planted violations
// (testdata/planted).
//
// Every violation says in words what to do.
package archtest
