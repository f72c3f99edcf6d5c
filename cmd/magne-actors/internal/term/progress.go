package term

import (
	"fmt"
	"io"
	"time"

	"github.com/schollz/progressbar/v3"
)

// PlainEvery is the interval between progress lines when the output is not a terminal.
const PlainEvery = 2 * time.Second

// Progress shows the progress of a command: as a bar on a terminal, and otherwise as a line every
// PlainEvery.
type Progress struct {
	out   io.Writer
	bar   *progressbar.ProgressBar // nil if out is not a terminal
	shown time.Time
}

// NewProgress returns a Progress that writes to out. what is the title of the bar.
func NewProgress(out io.Writer, what string) *Progress {
	p := &Progress{out: out, shown: time.Now()}
	if IsTerminal(out) {
		p.bar = progressbar.NewOptions(-1, progressbar.OptionSetWriter(out), progressbar.OptionSetDescription(what),
			progressbar.OptionShowCount(), progressbar.OptionShowIts(), progressbar.OptionThrottle(100*time.Millisecond), progressbar.OptionClearOnFinish())
	}
	return p
}

// Show reports that the command has read n messages out of a total. text and args describe the result
// so far.
func (p *Progress) Show(n, of int, text string, args ...any) {
	p.Step(n, of, fmt.Sprintf("scanned %d of %d, ", n, of)+text, args...)
}

// Step is like Show, but text is the complete progress line.
func (p *Progress) Step(n, of int, text string, args ...any) {
	if p.bar != nil {
		if p.bar.GetMax() != of {
			p.bar.ChangeMax(of)
		}
		_ = p.bar.Set(n) // a bar that cannot be drawn must not stop the work
		return
	}
	if now := time.Now(); now.Sub(p.shown) >= PlainEvery {
		p.shown = now
		fmt.Fprintf(p.out, text+"\n", args...)
	}
}

// Note prints a line that stays. The next step draws the bar again.
func (p *Progress) Note(text string) {
	if p.bar != nil {
		_ = p.bar.Clear()
	}
	fmt.Fprintln(p.out, text)
}

// End removes the bar from the terminal.
func (p *Progress) End() {
	if p.bar != nil {
		_ = p.bar.Finish()
	}
}
