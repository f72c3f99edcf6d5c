// Package warning names the kinds of warning, which are the values of supervisor.Warning.Kind. They are released
// strings, and each has a row in docs/reference/health.md. The text of a warning is beside the code that detects
// its condition.
package warning
