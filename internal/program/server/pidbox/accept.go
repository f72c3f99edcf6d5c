package pidbox

import (
	"slices"

	"github.com/magne-actors/magne-actors/internal/program/appconfig"
)

// This file applies the application's accept_content to the messages that the node reads itself.

// trust says how far the node may act on a message without asking the application.
type trust uint8

const (
	refused   trust = iota // the application does not accept the content type
	unchecked              // the application's serializer may refuse the message, for example for its signature
	accepted
)

// trustIn returns the trust that an application has in messages of a content type.
func trustIn(app *appconfig.Remote, contentType string) trust {
	switch {
	case slices.Contains(app.PlainTypes, contentType):
		return accepted
	case slices.Contains(app.CheckedTypes, contentType):
		return unchecked
	}
	return refused
}

func (n *Node) trust(contentType string) trust { return trustIn(&n.App.Remote, contentType) }
