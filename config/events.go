package config

import "github.com/magne-actors/magne-actors/task/codec"

// events rejects settings with which every event would become a dead letter.
func (c *checker) events(p *Pool, at string) {
	if p.Events == nil || !c.read.usable(at, at+".task") {
		return
	}
	_, listed := p.Tasks[p.Events.Task]
	switch err := codec.CheckName(p.Events.Task); {
	case p.Codec != (codec.JSON{}).Name():
		c.read.addError(at, "it cannot be combined with codec %s: remove one of them", p.Codec)
	case p.Events.Task == "":
		c.read.addError(at, "it names no task: set events.task")
	case err != nil:
		c.read.addError(at, "%v", err)
	case len(p.Tasks) > 0 && !listed:
		c.read.addError(at, "the pool has no such task: %s", oneOf(p.Events.Task, p.TaskNames()))
	}
}
