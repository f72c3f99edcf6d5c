// Package backup copies the embedded broker's data and an SQLite job store into a new data directory. The copy
// holds what a crash at one moment would have left.
//
// It reads the files itself and holds no lock while it copies, so it does not matter whether an instance is running or
// stopped, and a slow or suspended backup makes no instance wait. docs/internals/store.md explains the method.
package backup
