package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// metricRow matches a table row of docs/reference/metrics.md. It captures the metric's name, its labels and, if
// stated, its type. Without a stated type, a name ending in _total is a counter and any other a
// gauge.
var metricRow = regexp.MustCompile("(?m)^\\| `(magne_\\w+)(?:{([\\w,]+)})?` \\| [^|]*?(?:\\((histogram|gauge|counter)\\) )?\\|$")

// metrics adds the metrics listed in docs/reference/metrics.md to the snapshot. Another test checks that
// document against the program.
func metrics(_ context.Context, t *tree, s snapshot) error {
	text, err := os.ReadFile(filepath.Join(t.dir, "docs", "reference", "metrics.md"))
	if err != nil {
		return err
	}
	var b strings.Builder
	for _, m := range metricRow.FindAllStringSubmatch(string(text), -1) {
		usual := "gauge"
		if strings.HasSuffix(m[1], "_total") {
			usual = "counter"
		}
		fmt.Fprintf(&b, "%s: %s\n", m[1], cmp.Or(m[3], usual))
		for label := range strings.FieldsFuncSeq(m[2], func(r rune) bool { return r == ',' }) {
			fmt.Fprintf(&b, "%s{%s}\n", m[1], label)
		}
	}
	if b.Len() == 0 {
		return errors.New("docs/reference/metrics.md has no table of metrics")
	}
	s["metrics.txt"] = b.String()
	return nil
}
