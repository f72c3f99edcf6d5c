package connect_test

import (
	"context"
	"fmt"
	"strings"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
)

func Example() {
	e := &term.Env{Stdin: strings.NewReader("{version: 1, broker: {url: 'amqp://user:secret@mq/mail'}, pools: {p: {tasks: {t: {builtin: echo}}}}}")}
	b, err := connect.BrokerOf(context.Background(), e, &connect.BrokerFlags{File: "-"})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(b.Where(), b.Vhost())
	// Output: amqp://mq/mail mail
}
