// Package clip shortens text that comes from messages or workers before it goes into an error, a
// header or a log.
package clip
