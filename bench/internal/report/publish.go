package report

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// What is between these lines of a document is the report's.
const (
	beginMark = "<!-- made by go run ./bench report -->\n"
	endMark   = "<!-- end of the report -->\n"
)

// Publish writes the tables into docs/benchmarks.md below root, the plots into docs/benchmarks,
// and the headline into README.md. It writes nothing if a document has no place for its part.
func (r *Report) Publish(root string) error {
	if !slices.ContainsFunc(r.Runs, Run.Finished) {
		return errors.New("no run has finished: measure with `go run ./bench compare` first")
	}
	files := map[string]string{}
	for name, part := range map[string]string{"docs/benchmarks.md": r.page(files), "README.md": r.headline(files)} {
		text, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			return err
		}
		before, rest, _ := strings.Cut(string(text), beginMark)
		_, after, ok := strings.Cut(rest, endMark)
		if !ok {
			return fmt.Errorf("%s has no place for the report: give it the lines\n%s%s", name, beginMark, endMark)
		}
		files[name] = before + beginMark + "\n" + part + endMark + after
	}
	err := os.MkdirAll(filepath.Join(root, "docs", "benchmarks"), 0o755)
	for name, text := range files {
		if err == nil {
			err = os.WriteFile(filepath.Join(root, name), []byte(text), 0o644)
		}
	}
	return err
}

func (r *Report) machines() string {
	return r.distinct(func(run Run) []string { return only(run.Done > 0, run.Machine) })
}

// page returns the text for docs/benchmarks.md, and adds its plots to files.
func (r *Report) page(files map[string]string) string {
	var b strings.Builder
	versions := r.distinct(func(run Run) []string { return only(run.Done > 0, append([]string{run.Broker}, run.Versions...)...) })
	fmt.Fprintf(&b, "Measured on %s, with %s. A figure is the median of the runs, with the lowest and the highest. "+
		"A peer is called ahead when each of its runs beats each of ours by 2 %% or more.\n\n%s", r.machines(), versions, r.absent())
	for _, s := range r.sections() {
		if len(r.present(s.columns)) == 0 {
			continue
		}
		fmt.Fprintf(&b, "### %s\n\n", s.title)
		if s.about != "" {
			b.WriteString(s.about + "\n\n")
		}
		if s.plot != "" {
			files["docs/benchmarks/"+s.plot+".svg"] = r.plot(s.title, s.panels)
			fmt.Fprintf(&b, "![%s, as bars](benchmarks/%s.svg)\n\n", s.title, s.plot)
		}
		b.WriteString(r.table(s.columns) + s.after)
	}
	return b.String() + r.setups()
}

// headline returns the text for the README, and adds its plot to files.
func (r *Report) headline(files map[string]string) string {
	const title, file = "magne-actors beside other task queues", "docs/benchmarks/headline.svg"
	panels := slices.DeleteFunc([]series{
		{"empty tasks a second", Empty, 0, rate()},
		{"10,000 tasks that sleep, s", Sleep, 10_000, seconds()},
		{"from publish to start, ms", Start, 0, wait()},
	}, func(s series) bool { return len(r.present([]series{s})) == 0 })
	if len(panels) == 0 {
		return ""
	}
	files[file] = r.plot(title, panels)
	return fmt.Sprintf("[![%s](%s)](docs/benchmarks.md)\n\n", title, file)
}
