// Package display formats values for people: numbers, plurals, sizes, durations and times.
//
// It also escapes characters that a terminal would interpret as commands, because names and errors come from
// messages that anybody may publish.
package display
