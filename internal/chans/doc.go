// Package chans has functions on channels that do not block.
package chans
