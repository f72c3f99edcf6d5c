// Package instancecmd has the commands that inspect or change a running instance through its control
// API.
//
// Each command passes its implementation to newRunner, which adds the shared flags for locating the
// instance and for the output format. A command blocks until the instance has replied. With -w, and
// in top, it runs until it is interrupted. No connection stays open between requests.
package instancecmd
