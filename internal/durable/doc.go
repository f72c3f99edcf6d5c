// Package durable holds the types and limits that the runtime shares with packages task and store, and that
// applications do not need. It imports only the standard library.
package durable
