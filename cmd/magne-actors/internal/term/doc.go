// Package term handles the terminal input and output of the magne-actors commands, and has helpers
// for flags and arguments.
//
// An [Env] holds the standard streams and the output format of one command. A command prints its
// result once with [Env.Print], which takes both the text and the value for -o json. Progress
// ([Progress]) and prompts ([Agreed], [Env.ReadPassword]) go to Stderr. A command returns errors made
// by package exit, and [Env.Report] prints them at the end. Use package display to escape names that
// come from messages.
//
// Only prompts block. Tests use an Env with buffers.
package term
