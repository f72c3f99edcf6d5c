package appconfig_test

import (
	"fmt"

	"github.com/magne-actors/magne-actors/internal/program/appconfig"
)

func Example() {
	app := &appconfig.App{Framework: "celery", Name: "proj", BrokerURL: "pyamqp://guest:guest@mq//", Queues: []appconfig.Queue{{Name: "celery"}}}
	text, err := appconfig.Document(app, appconfig.Wishes{Concurrency: 8, Prefetch: -1})
	fmt.Printf("%s%v\n", text, err)
	// Output:
	// version: 1
	// shutdown: 24h
	// broker:
	//   url: amqp://guest:guest@mq/%2F
	// pools:
	//   celery:
	//     codec: celery
	//     app: proj
	//     workers: 8
	// <nil>
}
