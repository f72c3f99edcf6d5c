package appconfig

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/workerprogram"
)

// usualQueue is the queue of the tasks that name none, if the worker has no Jobs with a queue.
const usualQueue = "work"

// mostFixed is the number of queues up to which each keeps all its processes. With more, only the default
// queue does, and the others are autoscaled from one process.
const mostFixed = 3

// OutboxVariable names the database of an outbox for `run PROGRAM`.
const OutboxVariable = config.OutboxVariable

// Layout holds the choices for a program's configuration that do not come from its code.
type Layout struct {
	Web     string // the address of the web UI
	Workers int    // for each queue; 0 for the default
	Outbox  bool   // OutboxVariable is set

	Environ []string // the environment, whose variables may override keys

	// autoscaled remembers the choice for each queue, because changing it in a reload would restart the pool.
	autoscaled map[string]bool
}

type programOutbox struct {
	URL    string   `yaml:"url"`
	SendTo []string `yaml:"send_to,flow"`
}

type programDocument struct {
	Version  int                      `yaml:"version"`
	Control  map[string]any           `yaml:"control"`
	Outboxes map[string]programOutbox `yaml:"outboxes,omitempty"`
	Pools    yaml.Node                `yaml:"pools"` // a map would lose the order
}

type programPool struct {
	Queue           string         `yaml:"queue,omitempty"`
	Mode            string         `yaml:"mode"`
	Workers         int            `yaml:"workers,omitempty"`
	Size            *size          `yaml:"size,omitempty,flow"`
	Priorities      int            `yaml:"priorities,omitempty"`
	MaxBody         string         `yaml:"max_body,omitempty"`
	Store           bool           `yaml:"store"`
	Retry           programRetry   `yaml:"retry,flow"`
	UnknownTaskWait string         `yaml:"unknown_task_wait"`
	StartTimeout    string         `yaml:"start_timeout"`
	Process         programProcess `yaml:"process"`
}

type programRetry struct {
	MaxAttempts int    `yaml:"max_attempts"`
	Max         string `yaml:"max"`
	Delay       string `yaml:"delay"`
}

type programProcess struct {
	Command    []string `yaml:"command,flow"`
	EnvInherit []string `yaml:"env_inherit,flow"`
}

// Document returns the magne.yaml that runs the program. It names no broker and no job store, so that the
// environment can choose them.
func (p *Program) Document(l *Layout) ([]byte, error) {
	if len(p.Queues) == 0 {
		return nil, exit.UsageError(errors.New("the worker has no tasks"), "define the tasks before it runs")
	}
	d := programDocument{Version: 1, Control: map[string]any{"web": map[string]string{"listen": l.Web}}, Pools: yaml.Node{Kind: yaml.MappingNode}}
	d.Outboxes = p.outboxes(l)
	queueOf := map[string]string{}
	for _, queue := range p.queues() {
		name := poolName(queue)
		if other, taken := queueOf[name]; taken {
			return nil, exit.UsageError(fmt.Errorf("the queues %s and %s would get the same pool name, %s", other, queue, name), "rename one of them")
		}
		queueOf[name] = queue
		var key, value yaml.Node
		if err := errors.Join(key.Encode(name), value.Encode(p.pool(l, queue, name))); err != nil {
			return nil, err
		}
		d.Pools.Content = append(d.Pools.Content, &key, &value)
	}
	return encodeDocument(d)
}

func encodeDocument(d any) ([]byte, error) {
	var text bytes.Buffer
	e := yaml.NewEncoder(&text)
	e.SetIndent(2)
	err := e.Encode(d)
	return text.Bytes(), err
}

// WithOverrides writes the keys that variables set into a document.
func WithOverrides(document []byte, all []config.Override) ([]byte, error) {
	var root yaml.Node
	if err := yaml.Unmarshal(document, &root); err != nil {
		return nil, err
	}
	for _, o := range all {
		n := root.Content[0]
		for _, name := range o.Path {
			n = valueOf(n, name)
		}
		if err := n.Encode(o.Value); err != nil {
			return nil, err
		}
	}
	return encodeDocument(&root)
}

// valueOf returns the value of a key in a mapping, to which it adds the key if that is missing.
func valueOf(mapping *yaml.Node, key string) *yaml.Node {
	for pair := range slices.Chunk(mapping.Content, 2) {
		if pair[0].Value == key {
			return pair[1]
		}
	}
	value := &yaml.Node{Kind: yaml.MappingNode}
	mapping.Content = append(mapping.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key}, value)
	return value
}

// outboxes may send to any queue, as the application itself can.
func (p *Program) outboxes(l *Layout) map[string]programOutbox {
	all := map[string]programOutbox{}
	for alias, url := range p.Outboxes {
		all[poolName(alias)] = programOutbox{literal(url), []string{"*"}}
	}
	if l.Outbox {
		all["default"] = programOutbox{"${" + OutboxVariable + "}", []string{"*"}}
	}
	return all
}

// TaskQueues returns the queue of each task.
func (p *Program) TaskQueues() map[string]string {
	all := map[string]string{}
	for name, queue := range p.Tasks {
		all[name] = cmp.Or(queue, p.DefaultQueue, usualQueue)
	}
	return all
}

func (p *Program) autoscales(l *Layout, queue string) bool {
	if l.autoscaled == nil {
		l.autoscaled = map[string]bool{}
	}
	if _, chosen := l.autoscaled[queue]; !chosen {
		l.autoscaled[queue] = len(p.queues()) > mostFixed && queue != cmp.Or(p.DefaultQueue, usualQueue)
	}
	return l.autoscaled[queue]
}

// overridesWorkers reports whether a variable sets the pool's key workers or shared. Neither can be combined
// with size.
func (l *Layout) overridesWorkers(pool string) bool {
	prefix := "MAGNE_POOLS_" + strings.NewReplacer("-", "_", ".", "_").Replace(strings.ToUpper(pool))
	return slices.ContainsFunc(l.Environ, func(entry string) bool {
		name, value, _ := strings.Cut(entry, "=")
		return value != "" && (name == prefix+"_WORKERS" || name == prefix+"_SHARED")
	})
}

// queues returns each queue of the program's tasks once. The default queue comes last, because a
// schedule goes to the last pool that declares it if the worker announces no queue for it.
func (p *Program) queues() []string {
	usual := cmp.Or(p.DefaultQueue, usualQueue)
	all := slices.Compact(slices.Sorted(slices.Values(p.Queues)))
	named := slices.DeleteFunc(slices.Clone(all), func(queue string) bool { return queue == "" || queue == usual })
	if len(named) < len(all) {
		return append(named, usual)
	}
	return named
}

func (p *Program) pool(l *Layout, queue, name string) programPool {
	pool := programPool{
		Queue: literal(queueKey(queue, name)), Mode: workerprogram.Mode, Priorities: p.Priorities, Store: workerprogram.Store,
		Workers:         cmp.Or(l.Workers, min(max(usableCPUs(), 2), 8)),
		UnknownTaskWait: workerprogram.UnknownTaskWait, StartTimeout: workerprogram.StartTimeout,
		Retry:   programRetry{MaxAttempts: workerprogram.MaxAttempts, Max: workerprogram.RetryMax, Delay: workerprogram.RetryDelay},
		Process: programProcess{EnvInherit: []string{workerprogram.EnvInherit}},
	}
	if pool.Workers > 1 && p.autoscales(l, queue) && !l.overridesWorkers(name) {
		pool.Size = &size{Min: 1, Max: pool.Workers}
		pool.Workers = 0
	}
	if p.MaxBody > 0 {
		pool.MaxBody = fmt.Sprintf("%dB", p.MaxBody)
	}
	for _, word := range p.Command {
		pool.Process.Command = append(pool.Process.Command, literal(word))
	}
	return pool
}
