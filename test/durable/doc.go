// Package durable runs the cases of sdk/testdata/durable.json, and random ones, on an instance and on the fakes of all
// SDKs. Each language has a task that interprets a case.
package durable
