package connect

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/exit"
)

// DefaultConfig is read when -c is not given.
const DefaultConfig = "magne.yaml"

// AddConfigFlag adds -c to a command.
func AddConfigFlag(cmd *cobra.Command) *string {
	file := cmd.Flags().StringP("config", "c", DefaultConfig, "configuration `file`, - for stdin")
	if err := cmd.MarkFlagFilename("config", "yaml", "yml"); err != nil {
		panic("magne-actors: " + err.Error()) // a flag that was never added
	}
	return file
}

// Load reads a configuration. The error is ready to be returned by a command, and
// contains all that the file lacks for running it.
func Load(e *term.Env, file string) (*config.File, error) {
	f, err := Parse(e, file)
	if f == nil {
		return nil, err
	}
	// Options knows more than Parse: that there are no handlers but those in the file.
	if _, err := f.Options(nil, nil); err != nil {
		return nil, exit.UsageError(err, "`magne-actors init -` shows every key")
	}
	return f, nil
}

// Read is load for a command that runs no tasks: secrets of processes and handlers
// may be missing where it runs.
func Read(e *term.Env, file string) (*config.File, error) {
	f, err := Parse(e, file)
	if f != nil && err != nil {
		err = exit.UsageError(err, "`magne-actors init -` shows every key")
	}
	return f, err
}

// Warn prints what is allowed but probably not meant.
func Warn(e *term.Env, f *config.File) {
	for _, w := range f.Warnings() {
		fmt.Fprintf(e.Stderr, "%v (warning)\n", w)
	}
}

// Parse reads a configuration as far as it can be read: the File is nil only if
// it could not be opened.
func Parse(e *term.Env, file string) (*config.File, error) {
	if file == "-" {
		return config.Parse(e.Stdin, display.FileName(file), os.Environ())
	}
	f, err := config.Load(file)
	switch {
	case f != nil:
		return f, err
	case errors.Is(err, fs.ErrNotExist):
		return nil, exit.UsageError(err, "`magne-actors init` writes one, -c names another")
	default:
		return nil, exit.UsageError(err, "-c names another")
	}
}

// Stdin is what comes from there, if that is the configuration. It can be read again from e.
func Stdin(e *term.Env, file string) ([]byte, error) {
	if file != "-" {
		return nil, nil
	}
	text, err := io.ReadAll(io.LimitReader(e.Stdin, maxConfig))
	e.Stdin = bytes.NewReader(text)
	return text, err
}

// maxConfig is more than a configuration may have: reading it says so.
const maxConfig = 2 << 20

// NoFile is term.NoArgs with a hint for those who leave -c out.
func NoFile(cmd *cobra.Command, args []string) error {
	if err := term.NoArgs(cmd, args); err != nil {
		return fmt.Errorf("%w: -c names the configuration", err)
	}
	return nil
}
