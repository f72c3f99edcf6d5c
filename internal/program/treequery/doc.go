// Package treequery finds nodes in a snapshot of the supervision tree, and reads outcomes from it. Its functions are pure.
package treequery
