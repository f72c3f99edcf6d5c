package framework

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Wishes are what the command line says, over the settings of the application. The zero value
// of each leaves it to these.
type Wishes struct {
	Broker      string
	Backend     string // of results
	Embedded    bool
	Listen      string   // where the embedded broker listens; empty: where it usually does
	Queues      []string // of Dramatiq
	Concurrency int      // processes
	Least       int      // processes when there is little to do; 0: always as many
	Threads     int      // of each; 0: the framework has none
	Prefetch    int      // messages for each process; -1: from the application
	MaxTasks    int
	MaxMemory   int      // KiB
	Shutdown    string   // for how long tasks may go on after TERM; empty: a day, which is the most
	Command     []string // of the workers; nil: the usual one
	Dir         string   // of the workers
}

type document struct {
	Version  int             `yaml:"version"`
	Shutdown string          `yaml:"shutdown"`
	Broker   *link           `yaml:"broker,omitempty"`
	Pools    map[string]pool `yaml:"pools"`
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
	d := document{Version: 1, Shutdown: cmp.Or(w.Shutdown, "24h"), Broker: broker, Pools: map[string]pool{}}
	queues, n := queuesOf(a, w), processes(a, w)
	if len(queues) == 0 {
		return nil, fmt.Errorf("the application %s has no queue left to consume from", a.Name)
	}
	for _, q := range queues {
		name := poolName(q)
		if _, twice := d.Pools[name]; twice {
			return nil, fmt.Errorf("the queues %s and %s would be one pool, %s: run one of them with a magne.yaml of your own (--print)", d.Pools[name].Queue, q, name)
		}
		p := pool{Queue: unless(q, name), Codec: a.Framework, App: a.Name, Threads: w.Threads, Recycle: recycle(a, w), Process: processOf(a, w)}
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

// queuesOf are those whose tasks are run. A Celery application has chosen them by itself, since
// its handlers may add to what the flags say.
func queuesOf(a *App, w Wishes) (queues []string) {
	for _, q := range a.Queues {
		helps := strings.HasSuffix(q.Name, ".DQ") || strings.HasSuffix(q.Name, ".XQ")
		if a.Framework != "dramatiq" || !helps && (w.Queues == nil || slices.Contains(w.Queues, q.Name)) {
			queues = append(queues, q.Name)
		}
	}
	return queues
}

func processes(a *App, w Wishes) int { return first(w.Concurrency, a.Concurrency, usableCPUs()) }

// Warnings say where the document of an application does not do what its own worker would.
func Warnings(a *App, w Wishes) []string {
	queues, n := len(queuesOf(a, w)), first(w.Concurrency, a.Concurrency)
	if n == 0 || queues <= n {
		return nil
	}
	return []string{fmt.Sprintf("each of the %d queues has a process of its own, which is more than the %d asked for: "+
		"tasks that must not run at the same time need one queue", queues, n)}
}

// processOf has the tasks publish to the broker that is used, where that is another one than the
// application's settings name.
func processOf(a *App, w Wishes) *process {
	url, p := w.Broker, &process{CWD: literal(w.Dir)}
	for _, word := range w.Command {
		p.Command = append(p.Command, literal(word))
	}
	if w.Embedded || w.Broker == "" && a.BrokerURL == "" && w.Listen != "" {
		url = embeddedURL
		if w.Listen != "" {
			url = "amqp://guest:guest@" + w.Listen + "//"
		}
	}
	env := map[string]string{}
	if url != "" && a.Framework == "dramatiq" { // it has no variable for that; to pika, // is no virtual host
		p.Command = append(p.Command, "--broker", strings.TrimSuffix(url, "//"))
	} else if url != "" {
		env["CELERY_BROKER_URL"] = literal(url)
	}
	if w.Backend != "" {
		env["CELERY_RESULT_BACKEND"] = literal(w.Backend)
	}
	if p.Env = env; p.Command == nil && p.CWD == "" && len(env) == 0 {
		return nil
	}
	return p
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

var urlPassword = regexp.MustCompile(`(://[^\s:/@]*:)\S+@`)

// MaskPasswords replaces the passwords in the URLs of a document.
func MaskPasswords(document string) string {
	return urlPassword.ReplaceAllString(document, "${1}xxxxx@")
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
