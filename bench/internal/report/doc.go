// Package report stores the results of `go run ./bench compare` in a file, one JSON object per line,
// and turns them into tables and plots.
//
// A [Report] depends only on the runs that it is given. It states how many runs each figure is based
// on, and omits rows and columns without runs. Only [Read], [Append] and [Report.Publish] access
// files.
package report
