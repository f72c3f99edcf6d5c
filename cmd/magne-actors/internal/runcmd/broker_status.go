package runcmd

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/brokerfault"
	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

func newBrokerStatusCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the status of an embedded broker",
		Long: "status shows the connections, queues, messages and files of the embedded broker in a running\n" +
			"`magne-actors run` or `magne-actors broker`. It finds the broker by --socket, by --dir, or from the\n" +
			"configuration.\n\n" +
			"Exit status: 0 healthy, 1 it blocks publishers or cannot read messages, 3 unreachable.",
		Example: "  magne-actors broker status\n  magne-actors broker status --dir ./magne-data -o json",
		Args:    term.NoArgs,
	}
	file := connect.AddConfigFlag(cmd)
	socket := cmd.Flags().String("socket", "", "control socket of the instance")
	dir := cmd.Flags().String("dir", "", "`directory` of a broker that runs alone")
	term.Exclusive(cmd, "config", "socket", "dir")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		var s embedded.Status
		var err error
		switch {
		case *socket != "":
			err = control.Client{Socket: *socket}.Broker(cmd.Context(), &s)
		case *dir != "":
			err = control.Client{Socket: connect.SoloSocket(*dir)}.Broker(cmd.Context(), &s)
		default:
			f, parseErr := embeddedFile(e, *file, cmd.Flags().Changed("config"))
			if parseErr != nil {
				return parseErr
			}
			_, err = connect.FindEmbedded(cmd.Context(), f, &s)
		}
		if err != nil {
			return exit.Failed(exit.CodeUnreachable, err, "is `magne-actors run` without broker.url, or `magne-actors broker`, running? --socket, --dir or -c says where")
		}
		if err := e.Print(s, statusText(&s)); err != nil {
			return err
		}
		if s.Blocked != "" || unreadableText(&s) != "" {
			return exit.Silent(exit.CodeDegraded)
		}
		return nil
	}
	return cmd
}

// embeddedFile reads the configuration to locate the embedded broker. Without a file it uses the
// defaults.
func embeddedFile(e *term.Env, file string, given bool) (*config.File, error) {
	f := &brokerFlags{given: func(string) bool { return false }, file: file}
	if !given && !exists(file) {
		f.file = ""
	}
	return f.load(e)
}

func statusText(s *embedded.Status) string {
	blocked := "no"
	if s.Blocked != "" {
		blocked = "yes: " + s.Blocked
	}
	dir := s.Dir
	if dir == "" {
		dir = "none, all is in memory"
	}
	t := term.NewTable()
	t.Row("broker", fmt.Sprintf("%s, up %v", s.Version, s.Uptime.Round(100*time.Millisecond)))
	t.Row("directory", dir)
	t.Row("publishers blocked", blocked)
	t.Row("messages", fmt.Sprintf("%d ready, %d unacked", s.Ready, s.Unacked))
	t.Row("since the start", fmt.Sprintf("%d published, %d delivered, %d acked", s.Published, s.Delivered, s.Acked))
	t.Row("memory", fmt.Sprintf("%s of messages, %s of them not on disk", display.BytesText(s.MemoryBytes), display.BytesText(s.TransientBytes)))
	t.Row("log", fmt.Sprintf("%s in %s, %s", display.BytesText(s.LogBytes), display.Count(s.Segments, "segment"), display.Count(s.Syncs, "fsync")))
	if len(s.OldestSegmentQueues) > 0 {
		t.Row("oldest segment", "has messages of "+display.Printable(clip.List(s.OldestSegmentQueues, 10)))
	}
	if text := unreadableText(s); text != "" {
		t.Row("unreadable", text+"; `magne-actors status` says what to do")
	}
	t.Row("clients", fmt.Sprintf("%s, %s, %s", display.Count(len(s.Connections), "connection"), display.Count(s.Channels, "channel"), display.Count(s.Consumers, "consumer")))
	text := t.String()
	if len(s.Connections) > 0 {
		t := term.NewTable("CONNECTION", "USER", "NAME", "STATE", "CHANNELS", "UP")
		for _, c := range s.Connections {
			t.Row(c.Remote, display.Printable(c.User), display.Printable(c.Name), c.State, c.Channels, time.Since(c.Since).Round(100*time.Millisecond))
		}
		text += "\n" + t.String()
	}
	if len(s.Queues) > 0 {
		t := term.NewTable("QUEUE", "TYPE", "READY", "UNACKED", "CONSUMERS", "BYTES")
		for _, q := range s.Queues {
			t.Row(display.Printable(q.Name), q.Type, q.Ready, q.Unacked, q.Consumers, display.BytesText(q.BodyBytes))
		}
		text += "\n" + t.String()
	}
	return text
}

// unreadableText lists the messages that the broker cannot read, or returns "" if there are none.
func unreadableText(s *embedded.Status) string {
	var all []string
	for _, q := range s.Queues {
		if q.Unreadable > 0 {
			all = append(all, display.Count(q.Unreadable, "message")+" of "+display.Printable(q.Name))
		}
	}
	if len(all) == 0 {
		return ""
	}
	return clip.List(all, 10)
}

// inUse adds advice to an error from opening a data directory for fsck.
func inUse(err error) error {
	if locked, ok := errors.AsType[*embedded.LockedError](err); ok {
		return exit.Failed(exit.CodeError, err, "a broker (process %d) is using the directory: stop it first, or run magne-actors broker status", locked.PID)
	}
	if errors.Is(err, syscall.EIO) {
		return exit.Failed(exit.CodeError, err, "%s", brokerfault.DiskAdvice)
	}
	return exit.Failed(exit.CodeError, err, "name the directory of an embedded broker: broker.embedded.dir, ./magne-data by default")
}
