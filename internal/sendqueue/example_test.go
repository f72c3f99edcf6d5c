package sendqueue_test

import (
	"context"
	"fmt"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/sendqueue"
	"github.com/magne-actors/magne-actors/internal/test/fakebroker"
)

func Example() {
	ctx := context.Background()
	b := fakebroker.New()
	session, err := b.Dial(ctx)
	if err != nil {
		panic(err)
	}
	out := sendqueue.New(sendqueue.Options{Window: 10})
	out.Use(session)
	err = out.Put(ctx, sendqueue.Batch{
		Publications: []*broker.Publication{message("work"), message("result")},
		Done:         func(a sendqueue.Result) { fmt.Println("both are confirmed:", a.Err == nil) },
	})
	if err != nil {
		panic(err)
	}
	out.Close(ctx) // waits for the answers
	fmt.Println(b.Len("work"), b.Len("result"), session.Close(ctx))
	// Output:
	// both are confirmed: true
	// 1 1 <nil>
}
