package instance_test

import (
	"context"
	"fmt"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/instance"
)

func ExampleRun() {
	hello := magne.Job[string]{Name: "hello"}
	err := instance.Run(context.Background(), magne.Options{}, hello.Do(func(_ context.Context, name string) error {
		fmt.Println("hello", name)
		return nil
	}))
	fmt.Println(err)
}
