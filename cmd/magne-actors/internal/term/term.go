package term

import (
	"io"
	"os"

	"golang.org/x/term"

	"github.com/magne-actors/magne-actors/internal/display"
)

// Env is what the commands have of the world. There is one for each call of run.
type Env struct {
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	Output         Choice // of the flag -o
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

// IsTerminal reports whether a reader or writer is one.
func IsTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Width is how many characters fit a line of a terminal; 0, no limit, where out is none
// or does not tell.
func Width(out io.Writer) int {
	f, ok := out.(*os.File)
	if !ok {
		return 0
	}
	n, _, _ := term.GetSize(int(f.Fd())) // 0 with an error
	return n
}
