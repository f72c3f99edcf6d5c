// Package report keeps the runs of `go run ./bench compare` in a file, one JSON object a line,
// and makes tables and plots of them.
//
// A [Report] is a function of its runs: it measures nothing, says how many runs each figure is
// of, and leaves out what has none. Only [Read], [Append] and [Report.Publish] touch files.
package report
