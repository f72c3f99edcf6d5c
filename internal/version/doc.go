// Package version holds the one version number of the program, the Go packages and the SDKs.
//
// The SDKs for other languages cannot import this package, so each repeats the number.
// After changing [Number], run
//
//	go test ./internal/version -update
package version
