// Package redact removes the passwords of URLs from messages. A message can quote a URL that the user has
// written in the wrong place, where no code expects a secret.
package redact
