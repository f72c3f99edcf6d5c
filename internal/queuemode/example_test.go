package queuemode_test

import (
	"fmt"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/queuemode"
)

func ExampleKeepsSubscription() {
	passive := &broker.Queue{Declare: broker.DeclarePassive}
	fmt.Println(queuemode.KeepsSubscription(passive, false), queuemode.KeepsSubscription(passive, true))
	fmt.Println(queuemode.KeepsSubscription(&broker.Queue{Declare: broker.DeclareExisting}, false))
	// Output:
	// false true
	// true
}
