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

// metricRow is a name with its labels, and the type of those that are neither a counter
// named _total nor a gauge.
var metricRow = regexp.MustCompile("(?m)^\\| `(magne_\\w+)(?:{([\\w,]+)})?` \\| [^|]*?(?:\\((histogram|gauge|counter)\\) )?\\|$")

// metrics adds the metrics of docs/metrics.md, which a test holds against the program.
func metrics(_ context.Context, t *tree, s snapshot) error {
	text, err := os.ReadFile(filepath.Join(t.dir, "docs", "metrics.md"))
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
		return errors.New("docs/metrics.md has no table of metrics")
	}
	s["metrics.txt"] = b.String()
	return nil
}
