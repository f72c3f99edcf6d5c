// Package workerprogram decides how a Python or Node.js program with one of our SDKs is run: the command of
// its worker processes, and the defaults of its pools. Both `magne-actors run PROGRAM` and the pool key program
// use it. It never runs the program.
package workerprogram
