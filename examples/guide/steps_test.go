package guide_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/magnetest"
	"github.com/magne-actors/magne-actors/task"
)

func Example_steps() {
	charge := func(context.Context) (string, error) { return "payment-17", nil }
	ship := func(context.Context) (string, error) { return "parcel-17", nil }
	refund := func(context.Context) (string, error) { return "refund-17", nil }

	order := magne.Func[int, string]{Name: "order", Durable: true}
	doOrder := func(ctx context.Context, _ int) (string, error) {
		if _, err := task.Step(ctx, "charge", charge); err != nil {
			return "", err
		}
		name, err := task.WaitFor[string](ctx, "approved", 7*24*time.Hour)
		if err == nil {
			_, err = task.Step(ctx, "ship", ship)
		}
		if err != nil {
			_, refundErr := task.Step(ctx, "refund", refund) // does not run if err is task.ErrSuspended
			return "", errors.Join(err, refundErr)
		}
		return "approved by " + name, nil
	}

	// A Recorder needs no database. A program passes order.Do(doOrder) to instance.Run.
	var r magnetest.Recorder
	magnetest.Stub(&r, order, doOrder)
	r.Signal("approved", "ada")
	result, err := order.Call(context.Background(), &r, 17)
	check(err)
	fmt.Println(result)
	fmt.Println(r.Steps())
	// Output:
	// approved by ada
	// [step charge signal approved step ship]
}
