package term

import (
	"io"
	"os"

	"golang.org/x/term"

	"github.com/magne-actors/magne-actors/internal/display"
)

// Env holds the standard streams and the output format of one command invocation.
type Env struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Output         Choice // the value of the flag -o
}

// JSON reports whether -o json was given.
func (e *Env) JSON() bool { return e.Output.Word == "json" }

// Print writes v as indented JSON with -o json, as YAML with -o yaml, and the text
// otherwise.
func (e *Env) Print(v any, text string) error {
	if e.Output.Word == "yaml" {
		var err error
		if text, err = AsYAML(v); err != nil {
			return err
		}
	}
	if !e.JSON() {
		_, err := io.WriteString(e.Stdout, text)
		return err
	}
	return display.WriteJSON(e.Stdout, v, "  ")
}

// IsTerminal reports whether a reader or writer is a terminal.
func IsTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Width returns the number of columns of a terminal. It returns 0, meaning no limit, if out is not a
// terminal or its size is unknown.
func Width(out io.Writer) int {
	f, ok := out.(*os.File)
	if !ok {
		return 0
	}
	n, _, _ := term.GetSize(int(f.Fd())) // n is 0 after an error
	return n
}
