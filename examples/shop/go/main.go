// The shop's application: it sends, calls and chains the tasks of tasks.go.
package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/instance"
)

func order(o Order) magne.Chain[string] {
	paid := magne.Pipe(price.With(o), charge) // compiles, since charge takes what price returns
	return magne.Then(paid, ship.With(o.Customer))
}

func shop(ctx context.Context, m *instance.Instance) error {
	id, err := mail.Send(ctx, m, Mail{"ada", "welcome"}, magne.ID("welcome-ada"))
	if err != nil {
		return err
	}
	fmt.Println("sent:", id)

	tea := Order{"ada", []string{"tea", "cup"}}
	bill, err := price.Call(ctx, m, tea)
	if err != nil {
		return err
	}
	fmt.Println("called:", bill.Cents)

	parcel, err := order(tea).Call(ctx, m)
	if err != nil {
		return err
	}
	fmt.Println("chained:", parcel)

	_, err = order(Order{"ada", []string{"cake"}}).Call(ctx, m)
	if failed, ok := errors.AsType[*publisher.TaskError](err); ok {
		fmt.Println("failed:", failed.Message)
		return nil
	}
	return err
}

func main() {
	ctx := context.Background()
	m, err := instance.Start(ctx, magne.Options{NoWebServer: true}, price.Do(doPrice), charge.Do(doCharge), ship.Do(doShip), mail.Do(doMail))
	if err == nil {
		err = errors.Join(shop(ctx, m), m.Stop(ctx))
	}
	if err != nil {
		slog.Error("shop", "err", err)
		os.Exit(1)
	}
}
