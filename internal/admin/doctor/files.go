package doctor

import (
	"bufio"
	"os"
	"strconv"
	"strings"

	"github.com/magne-actors/magne-actors/config"
)

// FewFiles returns what Judge finds about the files that a configuration may need open, if
// this program may not have as many.
func FewFiles(f *config.File) (found []Finding) {
	var o findings
	o.files(Of(f).Files)
	for _, x := range o.list {
		if x.Severity == Warning || x.Severity == Error {
			found = append(found, x)
		}
	}
	return found
}

// fileLimit is how many files a process may have open at most, which Go's runtime
// makes use of; 0 where that cannot be told.
func fileLimit() int {
	f, err := os.Open("/proc/self/limits")
	if err != nil {
		return 0
	}
	defer func() { _ = f.Close() }()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		rest, found := strings.CutPrefix(lines.Text(), "Max open files")
		if w := strings.Fields(rest); found && len(w) > 1 {
			n, err := strconv.Atoi(w[1])
			if err != nil {
				return 0 // unlimited
			}
			return n
		}
	}
	return 0
}
