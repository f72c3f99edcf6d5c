package amqp

import (
	"context"
	"net"
)

// Local returns a Dialer for a broker in the same process, given that broker's dial function:
//
//	b, err := embedded.Open(embedded.Options{})
//	dialer := amqp.Local(b.Dial)
//
// It logs in as the user guest.
func Local(dial func(context.Context) (net.Conn, error)) Dialer {
	return Dialer{
		URL:     "amqp://guest:guest@embedded/",
		NetDial: func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
	}
}
