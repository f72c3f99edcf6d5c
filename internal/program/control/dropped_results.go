package control

import (
	"cmp"
	"maps"
	"slices"

	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/display"
)

// DroppedResults counts the jobs of a pool whose result was dropped, by the name of their task.
type DroppedResults map[string]int64

// Tasks returns the names of the tasks, the one with the most dropped results first.
func (d DroppedResults) Tasks() []string {
	return slices.SortedFunc(maps.Keys(d), func(x, y string) int { return cmp.Or(cmp.Compare(d[y], d[x]), cmp.Compare(x, y)) })
}

// Summary lists the ten highest counts: "110 of embed, 3 of score".
func (d DroppedResults) Summary() string {
	var counts []string
	for _, name := range d.Tasks() {
		counts = append(counts, display.Number(d[name])+" of "+clip.Text(name, 80))
	}
	return clip.List(counts, 10)
}

// Plus returns the sum of d and other, and changes neither.
func (d DroppedResults) Plus(other DroppedResults) DroppedResults {
	if len(d) == 0 {
		return other
	}
	sum := maps.Clone(d)
	for name, count := range other {
		sum[name] += count
	}
	return sum
}
