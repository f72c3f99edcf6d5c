package pidbox_test

import (
	"fmt"
	"log/slog"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/serve/framework"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/serve/framework/pidbox"
	"github.com/magne-actors/magne-actors/task/codec"
)

func Example() {
	app := &framework.App{Name: "proj", ControlExchange: "celery", Remote: framework.Remote{Node: "celery@host"}}
	node := pidbox.New(app, slog.Default())
	node.Add("mail")
	node.Add("video")
	mail := node.Codec(codec.Celery{App: true}) // for actors.Pool; System and Serve come next
	fmt.Println(node.Name(), mail.Name())
	// Output: celery@host celery
}
