package instance

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// passwordUser logs in with MAGNE_BROKER_EMBEDDED_PASSWORD.
const passwordUser = "magne"

const listenVariable = "MAGNE_BROKER_EMBEDDED_LISTEN"

// listens reports whether other processes are meant to connect to the embedded broker.
func listens(f *config.File) bool { return f.Broker.IsEmbedded() && sets(f, "broker.embedded.listen") }

// hasParent reports whether a worker of `magne-actors run` has started this program. It then inherits the
// address of that instance's broker.
func hasParent() bool { return os.Getenv(mwp.EnvPool) != "" }

// trustPasswordUser lets a sender that has the broker's password list jobs and show the web UI. That user may
// consume and delete every queue anyway. The program itself connects as guest.
func trustPasswordUser(system *actors.Options) {
	users := []string{"guest", passwordUser}
	system.Fleet.Operators = users
	if !system.HideBodies {
		system.StoreReaders = users
	}
}

// listenerNode adds a node to the supervision tree, which has a warning if the broker cannot listen.
func (in *Instance) listenerNode() actors.Service {
	run := func(ctx context.Context) error {
		<-ctx.Done()
		return nil
	}
	inspect := func(n *supervisor.Node) {
		if err := in.listenErr.Load(); err != nil {
			n.Warnings = append(n.Warnings, supervisor.Warning{
				Kind: warning.NotListening, Name: "broker",
				Cause:  fmt.Sprintf("Other processes cannot send jobs to this program: %v.", *err),
				Remedy: "Set " + listenVariable + " to a free address, or unset it, and restart the program.",
			})
		}
	}
	return actors.Service{ID: "control:listener", Kind: treenode.Control, Run: run, Inspect: inspect}
}

// listen lets other processes connect to the embedded broker. A failure does not end the start, because
// a program may have inherited the address from the process that listens there.
func (in *Instance) listen(ctx context.Context, e *config.Embedded, log *slog.Logger) {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", e.Listen)
	if err != nil {
		level := slog.LevelInfo
		if !hasParent() {
			level = slog.LevelError
			in.listenErr.Store(&err)
		}
		log.Log(ctx, level, "other processes cannot send jobs to this program: if they should, set "+listenVariable+" to a free address of this machine", "err", err)
		return
	}
	if secure := e.TLS.ServerTLS(); secure != nil {
		l = tls.NewListener(l, secure)
	}
	log.Info("the embedded broker accepts jobs from other processes", "address", e.Listen)
	in.background(ctx, func(ctx context.Context) {
		defer l.Close() // Serve does not wait until the address is free
		if err := in.Broker().Serve(ctx, l); err != nil && !errors.Is(err, embedded.ErrClosed) {
			in.listenErr.Store(&err)
			log.Error("other processes cannot send jobs to this program until it is restarted", "err", err)
		}
	})
}
