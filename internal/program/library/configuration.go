package library

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"strconv"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/control"
)

type section = map[string]any

// configuration generates a magne.yaml with the broker and the current pools. It is encoded as JSON,
// which is valid YAML.
func (s *Server) configuration() (c *control.Configuration, err error) {
	c = &control.Configuration{File: "/magne.yaml", Environment: []string{}, SocketOnly: s.options.Broker != nil, Library: true}
	file := section{"version": 1, "pools": poolSections(s.pools())}
	if urls := urlsOf(&s.dialer); !c.SocketOnly && len(urls) > 1 {
		file["broker"] = section{"urls": urls}
	} else if !c.SocketOnly {
		file["broker"] = section{"url": urls[0]}
	}
	if !c.SocketOnly && needsTunnel(&s.dialer) {
		if c.TunnelURL, err = tunnelURL(&s.dialer); err != nil {
			return nil, err
		}
	}
	if s.options.StoreURL != "" {
		file["store"] = section{"url": s.options.StoreURL}
	}
	if s.system.Fleet().Status() != nil {
		file["fleet"] = section{}
	}
	text, err := json.Marshal(file)
	c.Text = bytes.ReplaceAll(text, []byte("${"), []byte("$${"))
	return c, err
}

// poolSections changes the names of pools that magne.yaml does not allow.
func poolSections(pools []actors.Pool) section {
	all := section{}
	allowed := regexp.MustCompile(`^\w[\w.-]{0,63}$`)
	for i := range pools {
		name := pools[i].Name
		if !allowed.MatchString(name) {
			name = "_pool" + strconv.Itoa(i+1)
		}
		if name != jobstore.Queue {
			all[name] = poolSection(&pools[i])
		}
	}
	return all
}

// maxWorkers is the limit of magne.yaml, which a Go program may exceed.
const maxWorkers = 100_000

func poolSection(p *actors.Pool) section {
	s := queueSection(&p.Queue)
	s["store"] = p.Store || p.RecordOnly
	s["max_body"] = fmt.Sprintf("%dB", p.MaxBody)
	s["workers"] = min(max(p.Workers, 1), maxWorkers) // `doctor` compares them with the watermarks
	watermarks := section{"high": p.High}
	if p.Low > 0 { // magne.yaml refuses 0, which a pool that runs one job at a time has
		watermarks["low"] = p.Low
	}
	s["watermarks"] = watermarks
	s["retry"] = section{
		"max_attempts": p.Retry.MaxAttempts, "max": p.Retry.Backoff.Max.String(),
		"delay": map[actors.Delay]string{actors.DelayAuto: "auto", actors.DelayDurable: "durable", actors.DelayMemory: "memory"}[p.Retry.Delay],
	}
	if p.Codec != nil {
		s["codec"] = p.Codec.Name()
	}
	if p.Timeout > 0 {
		s["timeout"] = section{"hard": p.Timeout.String()}
	}
	if p.DeliveryLimit != 0 {
		s["delivery_limit"] = p.DeliveryLimit
	}
	if p.Mux != nil {
		tasks := section{}
		for _, name := range p.Mux.Names() {
			tasks[name] = section{"builtin": "echo"} // `publish` needs only the name, but a task must have a kind
		}
		s["tasks"] = tasks
	}
	return s
}

func queueSection(q *broker.Queue) section {
	s := section{"queue": q.Name, "durable": q.Durable}
	s["declare"] = map[broker.Declare]string{
		broker.DeclareCreate: "create", broker.DeclarePassive: "passive", broker.DeclareMatch: "match", broker.DeclareExisting: "existing",
	}[q.Declare]
	if q.Priorities > 0 {
		s["priorities"] = q.Priorities
	}
	usual := amqp.PriorityQueue(q.Name, q.Priorities).Args
	arguments := maps.Clone(q.Args)
	maps.DeleteFunc(arguments, func(name string, value any) bool { return usual[name] == value })
	if len(arguments) > 0 {
		s["queue_arguments"] = arguments
	}
	if q.ExchangeKind != "" {
		exchange := section{"name": q.Exchange, "type": q.ExchangeKind, "key": q.BindingKey()}
		if len(q.MoreKeys) > 0 {
			exchange["keys"] = q.MoreKeys
		}
		s["exchange"] = exchange
	}
	return s
}
