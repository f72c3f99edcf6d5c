package delayqueue_test

import (
	"fmt"
	"time"

	"github.com/magne-actors/magne-actors/internal/delayqueue"
)

func Example() {
	exchange, key := delayqueue.Route(52500*time.Millisecond, "orders")
	fmt.Println(exchange, key)

	delay, queue, _ := delayqueue.Parse(key)
	fmt.Println(delay, queue)

	exchange, key = delayqueue.Route(delayqueue.RetryDelay(52500*time.Millisecond), "orders")
	fmt.Println(exchange, key, delayqueue.RetryDelay(52500*time.Millisecond))
	// Output:
	// magne.v1.delay.2 0.0.0.0.1.a.4.orders
	// 52.5s orders
	// magne.v1.delay.2 0.0.0.0.1.b.0.orders 54s
}
