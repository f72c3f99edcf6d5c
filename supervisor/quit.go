package supervisor

import "github.com/asynkron/protoactor-go/actor"

// Quit stops the calling actor after the current message, before any queued message is handled. With
// a nil error the exit reason is Normal, or Shutdown if the actor had been asked to stop. With an
// error it is Abnormal. The actor handles Stopping and Stopped as usual. Only a supervised actor may
// call Quit, and only from Receive.
func Quit(ctx actor.Context, err error) {
	exit := Exit{}
	if err != nil {
		exit = Exit{Reason: Abnormal, Err: err}
	}
	quitWith(ctx, exit)
}

func quitWith(ctx actor.Context, exit Exit) {
	sendSystem(ctx.ActorSystem(), ctx.Self(), &quit{exit})
}

// quit is sent as a system message, so that it is handled before the queued messages.
type quit struct{ exit Exit }

// sendSystem sends one of this package's messages as a system message, ahead of all user messages.
// The receiver must be a supervised actor, because only its hook understands the message.
func sendSystem(system *actor.ActorSystem, pid *actor.PID, m any) {
	process, _ := system.ProcessRegistry.Get(pid)
	process.SendSystemMessage(pid, m)
}

// Drainer is an actor that needs time to stop, for example to wait for goroutines, confirmations or
// other actors. Its supervisor sends it Drain instead of stopping it. The actor keeps receiving
// messages and calls Quit when it is done. If that takes longer than its shutdown time, it is
// abandoned but still receives messages.
type Drainer interface {
	actor.Actor
	Drains()
}

// Drain asks a Drainer to stop. It is delivered at most once, ahead of the queued messages.
type Drain struct{}

// Starter is an actor that needs time to start after it has handled Started, for example to wait
// until an OS process is ready. It counts as up once it has called Ready. Child.StartTimeout limits
// how long that may take.
type Starter interface {
	actor.Actor
	Starts()
}

// Ready reports that the calling Starter is up. It may be called more than once, but only from
// Receive.
func Ready(ctx actor.Context) { sendSystem(ctx.ActorSystem(), ctx.Self(), &ready{}) }

// ready is the system message that Ready sends. The hook handles it, and the actor never sees it.
type ready struct{}
