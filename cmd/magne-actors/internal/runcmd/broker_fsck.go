package runcmd

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/database/dbfault"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

func newBrokerFsckCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "fsck DIR",
		Short: "Check the files of an embedded broker that is not running",
		Long: "fsck reads every record in the data directory of an embedded broker and reports damage, without changing\n" +
			"anything. A last write that a crash has interrupted is not damage: it was never confirmed, and the next\n" +
			"start removes it. --repair discards what cannot be read so that the broker can start again; the messages\n" +
			"in those parts are lost. Copy the directory first. If the file journal is damaged, truncated or missing,\n" +
			"fsck also says how many intact messages have lost their queue, because the next start drops those.\n\n" +
			"Exit status: 0 if nothing is damaged or lost, or after a repair, otherwise 1.",
		Example: "  magne-actors broker fsck ./magne-data\n  magne-actors broker fsck ./magne-data --repair --yes",
		Args:    term.Exactly("a directory"),
	}
	repair := cmd.Flags().Bool("repair", false, "discard what cannot be read")
	yes := term.AddYesFlag(cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		if *repair {
			return repairFiles(e, args[0], *yes)
		}
		r, err := embedded.Fsck(args[0])
		if err != nil {
			return inUse(err)
		}
		if err := e.Print(newFsckReport(args[0], &r), fsckText(args[0], &r)); err != nil {
			return err
		}
		return fsckError(args[0], &r)
	}
	return cmd
}

// fsckError returns the failure for a report, or nil if nothing is damaged or lost.
func fsckError(dir string, r *embedded.Report) error {
	switch {
	case len(r.Problems) > 0:
		return exit.Failed(exit.CodeError, fmt.Errorf("%s cannot be read", display.Count(len(r.Problems), "part")),
			"restore %s,\n  or copy the directory and run `magne-actors broker fsck %s --repair`, which discards what cannot be read", dbfault.Backup, dir)
	case r.Orphaned > 0:
		return exit.Failed(exit.CodeError, fmt.Errorf("the journal lacks the queue of %s", display.Count(r.Orphaned, "message")),
			"restore the journal as described above, or continue without those messages; fsck reports them until their segment is deleted")
	}
	return nil
}

// orphanText says which messages the next start drops and how to keep them, or returns "" if it drops none.
func orphanText(r *embedded.Report) string {
	if r.Orphaned == 0 {
		return ""
	}
	return fmt.Sprintf("The next start drops %s whose queue is missing from the file journal, also after a repair.\n"+
		"Unless the broker has started without them already, copy the directory, replace only that file with the one from\n%s, and run fsck again.\n",
		display.Count(r.Orphaned, "intact message"), dbfault.Backup)
}

func repairFiles(e *term.Env, dir string, yes bool) error {
	if !yes && !term.IsTerminal(e.Stdin) {
		return exit.UsageError(errors.New("--repair needs a confirmation, and there is no terminal"), "confirm with --yes")
	}
	if !yes {
		before, err := embedded.Fsck(dir)
		if err != nil {
			return inUse(err)
		}
		fmt.Fprintf(e.Stderr, "%sDiscard what cannot be read in %s? Copy the directory first. [y/N] ", fsckText(dir, &before), dir)
		line, _ := bufio.NewReader(e.Stdin).ReadString('\n') // the end of input means no
		if word := strings.ToLower(strings.TrimSpace(line)); word != "y" && word != "yes" {
			return errors.New("not done")
		}
	}
	r, err := embedded.Repair(dir)
	if err != nil {
		return inUse(err)
	}
	return e.Print(newFsckReport(dir, &r), "repaired; any parts listed below were discarded\n"+fsckText(dir, &r))
}

// fsckReport is what fsck prints with -o json.
type fsckReport struct {
	Dir      string        `json:"dir"`
	OK       bool          `json:"ok"`
	Files    int           `json:"files"`
	Bytes    int64         `json:"bytes"`
	Segments int           `json:"segments"`
	Records  int           `json:"records"`            // messages in the log, including acked ones
	Live     int           `json:"live"`               // messages in queues
	Orphaned int           `json:"orphaned,omitempty"` // messages that the next start drops, because the journal lacks their queue
	Torn     []fsckProblem `json:"torn"`
	Problems []fsckProblem `json:"problems"`
}

type fsckProblem struct {
	File   string `json:"file"`
	Offset int64  `json:"offset"`
	Bytes  int64  `json:"bytes"`
	Reason string `json:"reason"`
}

func newFsckReport(dir string, r *embedded.Report) fsckReport {
	list := func(all []embedded.Problem) []fsckProblem {
		out := []fsckProblem{}
		for _, p := range all {
			out = append(out, fsckProblem(p))
		}
		return out
	}
	return fsckReport{
		Dir: dir, OK: len(r.Problems) == 0 && r.Orphaned == 0, Files: r.Files, Bytes: r.Bytes, Segments: r.Segments, Records: r.Messages, Live: r.Live,
		Orphaned: r.Orphaned, Torn: list(r.Torn), Problems: list(r.Problems),
	}
}

func fsckText(dir string, r *embedded.Report) string {
	head := fmt.Sprintf("%s: %s in %s, %s in queues\n", dir, display.BytesText(r.Bytes), display.Count(r.Files, "file"), display.Count(r.Live, "message"))
	t := term.NewTable()
	for _, p := range r.Torn {
		t.Row("torn end", p)
	}
	for _, p := range r.Problems {
		t.Row("problem", p)
	}
	return head + t.String() + orphanText(r)
}

func newBrokerHashCmd(e *term.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "hash-password",
		Short: "Hash a password for broker.embedded.users",
		Long: "hash-password asks for a password, on a terminal twice and without showing it, and prints its argon2id\n" +
			"hash for broker.embedded.users. From a pipe it takes the first line.",
		Example: "  magne-actors broker hash-password\n  pwgen 20 1 | tee password | magne-actors broker hash-password",
		Args:    term.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			password, err := e.ReadPassword()
			if err != nil {
				return err
			}
			hash, err := embedded.HashPassword(password)
			if err != nil {
				return exit.UsageError(err, "the password is the first line of standard input")
			}
			return e.Print(map[string]string{"hash": string(hash)}, string(hash)+"\n")
		},
	}
}

func exists(path string) bool { _, err := os.Stat(path); return err == nil }
