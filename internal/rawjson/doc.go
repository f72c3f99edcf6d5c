// Package rawjson locates values in a JSON text without decoding or copying them. Every message
// passes through it. encoding/json scans a text twice for each nesting level that it decodes, which
// costs more than all the other work for a short task: BenchmarkFunc in package task takes 0.6 µs,
// and 2.0 µs if encoding/json splits the arguments.
package rawjson
