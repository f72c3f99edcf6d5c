// Package chans has functions on channels that do not block, or only briefly.
package chans
