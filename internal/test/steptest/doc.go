// Package steptest has the steps and branches from which the tests of actors and of actors/internal/steps
// build durable tasks. The steps note their names in a [Journal], which a test compares with the steps
// that should have run.
package steptest
