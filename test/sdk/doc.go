// Package sdk runs the tests that the Python and Node.js SDKs have in their own language. It has only
// tests.
package sdk
