// Package logtap lets a second handler receive the records of a logger that is already in use. Package
// control needs that for `magne-actors logs`, because it is given a System that is running.
package logtap
