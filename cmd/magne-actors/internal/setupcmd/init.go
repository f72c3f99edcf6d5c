package setupcmd

import (
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/program/exit"
)

//go:embed starter.yaml
var starter string

// NewInitCmd returns the `init` command.
func NewInitCmd(e *term.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "init [FILE|FOLDER]",
		Short: "Write a short configuration, or a first app, to start from",
		Long: "init writes a short configuration with one pool of example workers, which runs as it is.\n" +
			"FILE is ./magne.yaml by default. A file that exists is not changed without --force.\n" +
			"`init -` prints the long form, which shows every key with its default and what it means.\n" +
			"If you already have a worker, name it in a pool, as in `work: {program: \"tasks:worker\"}`.\n\n" +
			"With a language flag it writes an app into FOLDER (default: .): a short magne.yaml, a worker with\n" +
			"two tasks, and the files that it needs. It prints the commands to run the app and send it a job.\n" +
			"--python uses the package magne_actors if python3 can import it. Otherwise it copies the package's\n" +
			"folder into the app. Workers then need no installation, and sending jobs needs only pika.",
		Example: "  magne-actors init --python mailer\n  magne-actors init\n  magne-actors init - | less",
		Args:    cobra.MaximumNArgs(1),
	}
	force := cmd.Flags().Bool("force", false, "overwrite FILE")
	exclusive := []string{"force"}
	for _, l := range languages() {
		cmd.Flags().Bool(l.flag, false, "write an app with a worker in "+l.name)
		exclusive = append(exclusive, l.flag)
	}
	term.Exclusive(cmd, exclusive...)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		for _, l := range languages() {
			if on, err := cmd.Flags().GetBool(l.flag); on || err != nil {
				return errors.Join(err, l.writeApp(e, append(args, ".")[0]))
			}
		}
		file := connect.DefaultConfig
		if len(args) > 0 {
			file = args[0]
		}
		return writeConfig(e, file, *force)
	}
	return cmd
}

func writeConfig(e *term.Env, file string, force bool) error {
	if file == "-" {
		return e.Print(map[string]string{"content": string(config.Example())}, string(config.Example()))
	}
	flag := os.O_EXCL
	if force {
		flag = os.O_TRUNC
	}
	err := write(file, []byte(starter), flag, configMode)
	switch {
	case errors.Is(err, fs.ErrExist):
		return exit.UsageError(fmt.Errorf("init: %s exists and was not changed", file), "--force overwrites it, or name another FILE")
	case err != nil:
		return fmt.Errorf("init: %w", err)
	}
	return e.Print(map[string]string{"file": file},
		fmt.Sprintf("wrote %s\nnext: edit it, then `magne-actors check -c %s` and `magne-actors run -c %s`\n", file, file, file)+
			"if you already have a worker, `magne-actors run tasks:worker --print` prints the file for it\n")
}

// configMode lets only the owner read a configuration, because the user may later add a password to it.
const configMode = 0o600

func write(file string, text []byte, flag int, mode fs.FileMode) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|flag, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Close())
}
