package pidbox_test

import (
	"fmt"
	"log/slog"

	"github.com/magne-actors/magne-actors/internal/program/appconfig"
	"github.com/magne-actors/magne-actors/internal/program/server/pidbox"
	"github.com/magne-actors/magne-actors/task/codec"
)

func Example() {
	app := &appconfig.App{Name: "proj", ControlExchange: "celery", Remote: appconfig.Remote{Node: "celery@host"}}
	node := pidbox.New(app, slog.Default())
	node.Add("mail")
	node.Add("video")
	mail := node.Codec(codec.Celery{App: true}) // for actors.Pool; System and Serve come next
	fmt.Println(node.Name(), mail.Name())
	// Output: celery@host celery
}
