package web

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/internal/program/control"
)

// The viewBox of the charts in the templates is minutes*step wide and height high.
const (
	minutes = 60
	step    = 4
	height  = 100
)

// chart holds the SVG paths for the last hour of a pool. The bars and the line have separate scales.
type chart struct {
	Finished, Failed string // bars
	Silent           string // marks the minutes in which jobs waited but no task finished
	Line, Area       string // the length of the broker's queue

	MostFinished, MostWaiting   int64
	UsualFinished, UsualWaiting int64 // medians
	Known                       bool  // there are enough minutes for meaningful medians
	From, Half                  time.Time
}

func chartOf(hour []control.Minute, now time.Time) *chart {
	c := &chart{From: now.Add(-time.Hour), Half: now.Add(-time.Hour / 2), Known: len(hour) >= 10}
	if len(hour) == 0 {
		return c
	}
	c.UsualFinished, c.MostFinished = spread(hour, func(m control.Minute) int64 { return m.Finished })
	c.UsualWaiting, c.MostWaiting = spread(hour, func(m control.Minute) int64 { return m.Messages })
	left := func(m control.Minute) int { return (minutes - 1 - int(now.Sub(m.Start)/time.Minute)) * step }
	var finished, failed, silent, line strings.Builder
	for i, m := range hour {
		bar(&finished, left(m), m.Finished, c.MostFinished)
		bar(&failed, left(m), m.Failed, c.MostFinished)
		// The current minute may have just begun, so mark it only if the previous one was also empty.
		if m.Finished == 0 && m.Waiting > 0 && i > 0 && (i < len(hour)-1 || hour[i-1].Finished == 0) {
			fmt.Fprintf(&silent, "M%d %dh%d", left(m), height, step)
		}
		fmt.Fprintf(&line, "L%d %d", left(m)+step, height-scaled(m.Messages, c.MostWaiting))
	}
	c.Finished = finished.String()
	c.Failed = failed.String()
	c.Silent = silent.String()
	c.Line = fmt.Sprintf("M%d %d%s", left(hour[0]), height-scaled(hour[0].Messages, c.MostWaiting), &line)
	c.Area = fmt.Sprintf("%sV%dH%dz", c.Line, height, left(hour[0]))
	return c
}

func spread(hour []control.Minute, of func(control.Minute) int64) (median, most int64) {
	values := make([]int64, len(hour))
	for i, m := range hour {
		values[i] = of(m)
	}
	slices.Sort(values)
	return values[len(values)/2], values[len(values)-1]
}

func scaled(n, most int64) int64 { return n * height / max(most, 1) }

// bar draws one bar. It has a minimum height, so that a single task among thousands stays visible.
func bar(b *strings.Builder, x int, n, most int64) {
	if n > 0 {
		fmt.Fprintf(b, "M%d %dv-%dh%dV%dz", x, height, max(scaled(n, most), 3), step-1, height)
	}
}
