package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
)

// sendsArg names the scenario that compares the time of a send with that in other checkouts.
const sendsArg = "sends"

type sendsOptions struct {
	commonOptions

	against   []string // the root directories of the other checkouts
	languages []string
	n         int
}

// sendsRow compares one way of sending with the same in another checkout.
type sendsRow struct {
	Language  string    `json:"language"`
	Way       string    `json:"way"`
	Against   string    `json:"against"`
	MS        float64   `json:"ms"` // the median time of a call, which for a batch sends 200 jobs
	AgainstMS float64   `json:"against_ms"`
	Ratios    []float64 `json:"ratios"` // of the two times in each round, in ascending order
}

func runSends(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	o := &sendsOptions{commonOptions: commonOptions{runs: 21}, languages: []string{"python", "node"}}
	err := o.parse(sendsArg, args, stderr, func(fs *flag.FlagSet) {
		fs.Func("against", "the `directory` of another checkout; may be repeated", func(dir string) error {
			root, err := filepath.Abs(dir)
			o.against = append(o.against, root)
			return err
		})
		choice(fs, "only", &o.languages, func(name string) string { return name })
		fs.IntVar(&o.n, "n", 200, "how many single sends are timed in a round")
	}, func() error {
		if len(o.against) == 0 || o.n < 1 {
			return errors.New("want -against, and an -n of at least 1")
		}
		return nil
	})
	if err != nil {
		return usageStatus(err, stderr)
	}
	return show(&o.commonOptions, stdout, stderr, func(p *progress) ([]sendsRow, error) { return measureSends(ctx, o, p) }, sendsTable)
}

func measureSends(ctx context.Context, o *sendsOptions, p *progress) (rows []sendsRow, err error) {
	v, err := newEnvironment(ctx, "", io.Discard)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, v.close()) }()
	v.modules = map[string]string{}
	v.findPython(ctx)
	v.findNode(ctx)
	var checkouts []*checkout
	for _, root := range append([]string{v.root}, o.against...) {
		p.startPhase("%s: building and starting the instance of %s", sendsArg, root)
		c := &checkout{root: root}
		defer c.close()
		if err := c.start(ctx, v, o.languages); err != nil {
			return nil, errors.Join(err, c.programs.check())
		}
		checkouts = append(checkouts, c)
	}
	for _, way := range []string{"plain", "id", "delay", "batch", "batch-ids"} {
		for _, language := range o.languages {
			p.startPhase("%s: %s in %s", sendsArg, way, language)
			times, err := o.takeTurns(checkouts, language, way)
			if err != nil {
				return nil, err
			}
			for i, other := range o.against {
				rows = append(rows, compareSends(sendsRow{Language: language, Way: way, Against: filepath.Base(other)}, times[0], times[i+1]))
			}
		}
	}
	return rows, nil
}

// takeTurns returns each checkout's time in each round. Another checkout begins each round, and the first is a warm-up.
func (o *sendsOptions) takeTurns(checkouts []*checkout, language, way string) ([][]float64, error) {
	calls := o.n
	if strings.HasPrefix(way, "batch") {
		calls = max(o.n/100, 1)
	}
	times := make([][]float64, len(checkouts))
	for round := range o.runs + 1 {
		for turn := range checkouts {
			i := (round + turn) % len(checkouts)
			ms, err := checkouts[i].measure(language, way, calls)
			if err != nil {
				return nil, err
			}
			if round > 0 {
				times[i] = append(times[i], ms)
			}
		}
	}
	return times, nil
}

func compareSends(r sendsRow, ours, theirs []float64) sendsRow {
	itself := func(ms float64) float64 { return ms }
	for i := range ours {
		r.Ratios = append(r.Ratios, ours[i]/theirs[i])
	}
	slices.Sort(r.Ratios)
	r.MS = median(ours, itself)
	r.AgainstMS = median(theirs, itself)
	return r
}

func sendsTable(w io.Writer, rows []sendsRow) error {
	var text strings.Builder
	text.WriteString("| language | way | ms | against | ms | median ratio | middle half of the ratios |\n|---|---|--:|---|--:|--:|--:|\n")
	for _, r := range rows {
		n := len(r.Ratios)
		fmt.Fprintf(&text, "| %s | %s | %.3f | %s | %.3f | %.2f | %.2f–%.2f |\n",
			r.Language, r.Way, r.MS, r.Against, r.AgainstMS, r.Ratios[n/2], r.Ratios[n/4], r.Ratios[3*n/4])
	}
	_, err := io.WriteString(w, text.String())
	return err
}
