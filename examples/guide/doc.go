// Package guide has the Go samples of the manual, as Example functions and tests. It exports nothing.
//
// The file PAGE_test.go has the samples of the page PAGE. Each sample declares its types and jobs inside
// its function, so that several pages can use the same names.
package guide
