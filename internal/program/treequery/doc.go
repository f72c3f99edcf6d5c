// Package treequery finds nodes in a snapshot of the supervision tree. Its functions are pure.
package treequery
