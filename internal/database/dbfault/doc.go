// Package dbfault recognizes the failures of a database that need a particular remedy, so that the
// warnings, the start of an instance and doctor give the same advice. It imports no driver, and nothing
// in it blocks.
package dbfault
