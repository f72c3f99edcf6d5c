// Package sqlstate recognizes PostgreSQL's errors by their code, with any driver. It imports no driver,
// and nothing in it blocks.
package sqlstate
