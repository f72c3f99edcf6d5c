package config

import (
	"cmp"
	"time"

	"github.com/magne-actors/magne-actors/internal/queuemode"
	"github.com/magne-actors/magne-actors/internal/workdir"
	"github.com/magne-actors/magne-actors/task/codec"
)

// maxConcurrent bounds the tasks that the workers of a pool hold.
const maxConcurrent = 1_000_000

// fill sets the pool's defaults that depend on other values.
func (f *File) fill(p *Pool) {
	if p.Queue == "" {
		p.Queue = p.Name
		if p.Codec == (codec.Magne{}).Name() {
			p.Queue = codec.MagneQueueName(p.Name)
		}
	}
	f.fillApp(p)
	if p.Process != nil {
		p.Process.CWD = workdir.Join(f.read.env[workdir.Variable], p.Process.CWD)
	}
	f.read.fillProgram(p)
	f.read.command(p.Process, poolPath(p.Name)+".process.command")
	if p.Workers == 0 && p.Mode == modeCoroutine && !f.read.given(poolPath(p.Name)+".slots") {
		p.Workers = 10 // coroutine tasks spend most of their time waiting for I/O
	}
	p.Workers = cmp.Or(p.Workers, 1)
	p.Pipeline = cmp.Or(p.Pipeline, p.Concurrency)
	f.fillSize(p)
	f.fillFair(p)
	f.fillFixedPrefetch(p)
	f.fillStore(p)
	p.Watermarks.High = cmp.Or(p.Watermarks.High, min(p.Capacity()*p.prefetchMultiplier(), maxConcurrent))
	d := &f.Supervision.Defaults
	p.Restart = cmp.Or(p.Restart, d.Restart)
	usual := 5 * time.Second
	if p.HasProcesses() {
		usual = 30 * time.Second
	}
	p.Shutdown = cmp.Or(p.Shutdown, d.Shutdown, usual)
}

// fillFixedPrefetch raises the default high watermark of a pool whose prefetch cannot adapt to short jobs.
func (f *File) fillFixedPrefetch(p *Pool) {
	if f.autoWatermarks(p) && p.Capacity() > 1 && queuemode.KeepsSubscription(new(p.BrokerQueue()), p.Events != nil) {
		high := max(queuemode.FixedPrefetch(p.Capacity()), p.Capacity()*p.prefetchMultiplier())
		p.Watermarks.High = cmp.Or(p.Watermarks.High, min(high, maxConcurrent))
	}
}

func (f *File) fillSize(p *Pool) {
	s := p.Size
	if s == nil {
		return
	}
	p.Workers = 0
	at := poolPath(p.Name) + ".size"
	if f.read.given(at + ".min") {
		return
	}
	number := !f.read.given(at+".max") || f.read.places[at+".max"] == f.read.places[at] // the short form "size: 8", in the file or a variable
	s.Min = min(1, s.Max)
	if s.Mode == "static" || number {
		s.Min = s.Max
	}
}
