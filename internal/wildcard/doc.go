// Package wildcard matches names against the patterns of send_to, retry_on and discard_on. Its function is pure.
package wildcard
