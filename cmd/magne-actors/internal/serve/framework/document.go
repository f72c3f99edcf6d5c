package framework

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Wishes are what the command line says, over the settings of the application. The zero value
// of each leaves it to these.
type Wishes struct {
	Broker      string
	Embedded    bool
	Listen      string // where the embedded broker listens; empty: where it usually does
	Queues      []string
	Exclude     []string
	Concurrency int // processes
	Least       int // processes when there is little to do; 0: always as many
	Threads     int // of each; 0: the framework has none
	Prefetch    int // messages for each process; -1: from the application
	MaxTasks    int
	MaxMemory   int      // KiB
	Command     []string // of the workers; nil: the usual one
	Dir         string   // of the workers
}

type document struct {
	Version int             `yaml:"version"`
	Broker  *link           `yaml:"broker,omitempty"`
	Pools   map[string]pool `yaml:"pools"`
}

type link struct {
	URL  string            `yaml:"url"`
	URLs []string          `yaml:"urls,omitempty"`
	TLS  map[string]string `yaml:"tls,omitempty"`
}

type pool struct {
	Queue      string         `yaml:"queue,omitempty"`
	Codec      string         `yaml:"codec"`
	App        string         `yaml:"app,omitempty"`
	Arguments  map[string]any `yaml:"queue_arguments,omitempty,flow"`
	Durable    *bool          `yaml:"durable,omitempty"`
	Exchange   *exchange      `yaml:"exchange,omitempty,flow"`
	Workers    int            `yaml:"workers,omitempty"`
	Threads    int            `yaml:"concurrency,omitempty"`
	Size       *size          `yaml:"size,omitempty,flow"`
	Watermarks map[string]int `yaml:"watermarks,omitempty,flow"`
	Recycle    map[string]any `yaml:"recycle,omitempty,flow"`
	Process    *process       `yaml:"process,omitempty"`
}

type size struct {
	Min   int    `yaml:"min"`
	Max   int    `yaml:"max"`
	Share string `yaml:"share,omitempty"`
}

type exchange struct {
	Name string `yaml:"name"`
	Type string `yaml:"type,omitempty"`
	Key  string `yaml:"key,omitempty"`
}

type process struct {
	Command []string          `yaml:"command,omitempty,flow"`
	CWD     string            `yaml:"cwd,omitempty"`
	Env     map[string]string `yaml:"env,omitempty"`
}

// Document is the magne.yaml that runs an application. It is a pure function but for the
// number of CPUs.
func Document(a *App, w Wishes) ([]byte, error) {
	broker, err := linkOf(a, w)
	if err != nil {
		return nil, err
	}
	d := document{Version: 1, Broker: broker, Pools: map[string]pool{}}
	queues := w.Queues
	if len(queues) == 0 {
		for _, q := range a.Queues {
			if a.Framework != "dramatiq" || !strings.HasSuffix(q.Name, ".DQ") && !strings.HasSuffix(q.Name, ".XQ") {
				queues = append(queues, q.Name)
			}
		}
	}
	queues = slices.DeleteFunc(slices.Clone(queues), func(q string) bool { return slices.Contains(w.Exclude, q) })
	if len(queues) == 0 {
		return nil, fmt.Errorf("the application %s has no queue left to consume from", a.Name)
	}
	n := first(w.Concurrency, a.Concurrency, runtime.NumCPU())
	for _, q := range queues {
		name := poolName(q)
		if _, twice := d.Pools[name]; twice {
			return nil, fmt.Errorf("the queues %s and %s would be one pool, %s: run one of them with a magne.yaml of your own (--print)", d.Pools[name].Queue, q, name)
		}
		p := pool{Queue: unless(q, name), Codec: a.Framework, App: a.Name, Threads: w.Threads, Recycle: recycle(a, w)}
		p.declare(a, q)
		if len(queues) == 1 && w.Least > 0 {
			p.Size = &size{Min: w.Least, Max: n}
		} else if len(queues) == 1 {
			p.Workers = n
		} else { // the children of the framework serve all queues: ours are where the messages are
			p.Size = &size{Min: 1, Max: n, Share: a.Framework}
		}
		if each := prefetch(a, w); each != usualPrefetch {
			high := min(n*max(w.Threads, 1)*each, 65535)
			p.Watermarks = map[string]int{"high": high}
			if each == 1 && high > 1 { // at half of high, half of the workers would be idle
				p.Watermarks["low"] = high - 1
			}
		}
		env := elsewhere(a, w)
		if w.Command != nil || w.Dir != "" || env != nil {
			p.Process = &process{Command: w.Command, CWD: w.Dir, Env: env}
		}
		d.Pools[name] = p
		if a.Framework == "dramatiq" {
			delayed := pool{Queue: unless(q, name, ".DQ"), Codec: a.Framework, Watermarks: map[string]int{"high": 100}}
			delayed.declare(a, q+".DQ")
			d.Pools[name+".DQ"] = delayed
		}
	}
	var text bytes.Buffer
	e := yaml.NewEncoder(&text)
	e.SetIndent(2)
	if err := e.Encode(d); err != nil {
		return nil, err
	}
	return text.Bytes(), nil
}

// elsewhere has the tasks publish to another broker than the application's settings name.
func elsewhere(a *App, w Wishes) map[string]string {
	url := w.Broker
	if w.Embedded || w.Broker == "" && a.BrokerURL == "" && w.Listen != "" {
		url = embeddedURL
		if w.Listen != "" {
			url = "amqp://guest:guest@" + w.Listen + "//"
		}
	}
	if url == "" || a.Framework != "celery" {
		return nil
	}
	return map[string]string{"CELERY_BROKER_URL": literal(url)}
}

// embeddedURL is where the embedded broker listens unless magne.yaml says otherwise.
const embeddedURL = "amqp://guest:guest@127.0.0.1:5672//"

// literal is a text for magne.yaml in which nothing stands for a variable.
func literal(text string) string { return strings.ReplaceAll(text, "${", "$${") }

// unless is the queue of a pool, where its name does not say it.
func unless(queue, pool string, end ...string) string {
	if queue == pool {
		return ""
	}
	return queue + strings.Join(end, "")
}

// usualPrefetch is Celery's. Who has set no other wants short tasks to be fast: ours follows
// how long they take.
const usualPrefetch = 4

// prefetch is how many messages there may be for each process.
func prefetch(a *App, w Wishes) int {
	each := usualPrefetch
	if a.PrefetchMultiplier != nil {
		each = *a.PrefetchMultiplier
	}
	if w.Prefetch >= 0 {
		each = w.Prefetch
	}
	if each == 0 { // no limit
		return 65535
	}
	return each
}

func recycle(a *App, w Wishes) map[string]any {
	r := map[string]any{}
	if n := first(w.MaxTasks, a.MaxTasks); n > 0 {
		r["max_tasks"] = n
	}
	if n := first(w.MaxMemory, a.MaxMemory); n > 0 {
		r["max_rss"] = fmt.Sprintf("%dKiB", n)
	}
	return r
}

func first(numbers ...int) int {
	for _, n := range numbers {
		if n > 0 {
			return n
		}
	}
	return 0
}

// linkOf is where RabbitMQ is, or nil for the embedded broker.
func linkOf(a *App, w Wishes) (*link, error) {
	urls := strings.FieldsFunc(cmp.Or(w.Broker, a.BrokerURL), func(r rune) bool { return r == ';' })
	if len(urls) == 0 || w.Embedded {
		return nil, nil
	}
	for i := range urls {
		ours, err := brokerURL(strings.TrimSpace(urls[i]), a.TLS != nil)
		if err != nil {
			return nil, err
		}
		urls[i] = literal(ours)
	}
	return &link{urls[0], urls[1:], a.TLS}, nil
}

// errNoURL quotes nothing, since any part of such a text may be the password.
var errNoURL = errors.New("the application's broker_url is no URL: want amqp://user:password@host:5672/vhost, with signs in the password escaped, as %3B for a semicolon")

// brokerURL is the URL of a framework as one of ours.
func brokerURL(text string, tls bool) (string, error) {
	scheme, rest, found := strings.Cut(text, "://")
	if !found {
		return "", errNoURL
	}
	switch scheme {
	case "amqp", "pyamqp", "librabbitmq":
		scheme = "amqp"
	case "amqps":
	default:
		return "", fmt.Errorf("the application's broker is %s, and magne-actors consumes from RabbitMQ: name one with --broker amqp://..., or use --embedded and have the publishers send to %s", scheme, embeddedURL)
	}
	if tls {
		scheme = "amqps"
	}
	u, err := url.Parse(scheme + "://" + rest)
	if err != nil {
		return "", errNoURL
	}
	complete(u)
	return u.String(), nil
}

// complete adds what the frameworks' own library takes for granted: amqp:// is guest at this
// machine, and the virtual host is / also where it is written so.
func complete(u *url.URL) {
	const guest = "guest"
	if u.Hostname() == "" {
		u.Host = "localhost" + u.Host
	}
	name := u.User.Username()
	if name == "" {
		name = guest
	}
	if _, given := u.User.Password(); !given {
		u.User = url.UserPassword(name, guest)
	}
	host := strings.TrimPrefix(u.Path, "/")
	if host == "" {
		host = "/"
	}
	u.Path, u.RawPath = "/"+host, "/"+url.PathEscape(host)
}

var odd = regexp.MustCompile(`[^A-Za-z0-9_.-]+`)

// poolName is the name of the queue, or what of it a pool may be called.
func poolName(queue string) string {
	name := strings.TrimLeft(odd.ReplaceAllString(queue, "-"), "-.")
	if name == "" {
		name = "tasks"
	}
	return name[:min(len(name), 64)]
}
