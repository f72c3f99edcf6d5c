//go:build unix && (386 || arm || mips || mipsle)

package osproc

// This declaration does not compile, so that the compiler prints its text. With a 32-bit int, the limits of
// the configuration overflow, and protoactor-go's process registry panics.
const _ int = "magne-actors needs a 64-bit system, such as amd64 or arm64"
