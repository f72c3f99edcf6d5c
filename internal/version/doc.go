// Package version holds the one version number of the program, the Go packages and the SDKs.
//
// The SDKs for other languages are copied into applications as single files, so each repeats
// the number. After changing [Number], run
//
//	go test ./internal/version -update
package version
