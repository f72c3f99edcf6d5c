package refusal

import (
	"errors"
	"strings"
)

// ErrInconclusive means that a message may be in a queue although the broker has refused it.
var ErrInconclusive = errors.New("it may be in a queue all the same")

// IsConclusive reports whether a nack proves that a message is in no queue. RabbitMQ also sends one if a queue fails
// after it has taken the message. An application's exchange may route to several queues, of which only one is full.
func IsConclusive(isRabbitMQ bool, exchange string) bool {
	return !isRabbitMQ && (exchange == "" || strings.HasPrefix(exchange, "magne.v1."))
}
