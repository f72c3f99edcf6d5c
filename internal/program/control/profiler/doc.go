// Package profiler serves Go's profiles over HTTP, with the paths and parameters of net/http/pprof.
//
// It replaces that package, whose import registers its handlers on http.DefaultServeMux. They would
// publish the profiles and the command line of every program that links ours and serves the default mux.
// This package registers nothing. It never serves the command line, which may contain a password.
//
// A handler blocks for the seconds that the request asks for, or until the request is cancelled.
package profiler
