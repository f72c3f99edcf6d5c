package appconfig

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

// Wishes holds the command-line options that override the application's settings. A zero field leaves
// the application's setting in effect.
type Wishes struct {
	Broker      string
	Backend     string // the URL of the result backend
	Embedded    bool
	Listen      string   // the embedded broker's address; empty for the default
	Queues      []string // the queues to consume, for Dramatiq only
	Concurrency int      // the number of worker processes
	Least       int      // the minimum number of processes when autoscaling; 0 for a fixed number
	Threads     int      // the threads per process; 0 if the framework uses none
	Processes   int      // the processes of Celery's gevent and threads pools; 0 for as few as possible
	Prefetch    int      // the prefetched messages per process; -1 for the application's setting
	PerProcess  int      // if not 0, the exact prefetch of each process, which replaces Prefetch
	MaxTasks    int
	MaxMemory   int      // KiB
	Shutdown    string   // the graceful shutdown timeout; empty for the maximum, 24h
	Command     []string // the workers' command; nil for the default
	Dir         string   // the workers' working directory
	Records     bool     // the pools keep records
	Store       string   // the URL of the job store; empty if the environment has it
}

type document struct {
	Version  int               `yaml:"version"`
	Shutdown string            `yaml:"shutdown"`
	Broker   *brokerSection    `yaml:"broker,omitempty"`
	Store    map[string]string `yaml:"store,omitempty"`
	Pools    map[string]pool   `yaml:"pools"`
}

type brokerSection struct {
	URL  string            `yaml:"url"`
	URLs []string          `yaml:"urls,omitempty"`
	TLS  map[string]string `yaml:"tls,omitempty"`
}

type pool struct {
	Queue      string         `yaml:"queue,omitempty"`
	Codec      string         `yaml:"codec"`
	App        string         `yaml:"app,omitempty"`
	Store      bool           `yaml:"store,omitempty"`
	Workers    int            `yaml:"workers,omitempty"`
	Threads    int            `yaml:"concurrency,omitempty"`
	Size       *size          `yaml:"size,omitempty,flow"`
	Watermarks map[string]int `yaml:"watermarks,omitempty,flow"`
	Recycle    map[string]any `yaml:"recycle,omitempty,flow"`
	Process    *process       `yaml:"process,omitempty"`
}

type size struct {
	Min     int    `yaml:"min"`
	Max     int    `yaml:"max"`
	Share   string `yaml:"share,omitempty"`
	Running int    `yaml:"running,omitempty"`
}

type process struct {
	Command []string          `yaml:"command,omitempty,flow"`
	CWD     string            `yaml:"cwd,omitempty"`
	Env     map[string]string `yaml:"env,omitempty"`
}

// Document returns the magne.yaml that runs an application. The result depends only on the arguments
// and the number of CPUs.
func Document(a *App, w Wishes) ([]byte, error) {
	broker, err := brokerOf(a, w)
	if err != nil {
		return nil, err
	}
	d := document{Version: 1, Shutdown: cmp.Or(w.Shutdown, shutdownOf(a)), Broker: broker, Pools: map[string]pool{}}
	if w.Store != "" {
		d.Store = map[string]string{"url": literal(w.Store)}
	}
	if w.Processes > 0 && !a.Concurrent() {
		return nil, errors.New("--processes is for -P gevent and -P threads: with other pools, -c is the number of processes")
	}
	w = w.withPool(a)
	queues := queuesOf(a, w)
	n := processes(a, w)
	if len(queues) == 0 {
		return nil, fmt.Errorf("the application %s has no queue left to consume from", a.Name)
	}
	for _, q := range queues {
		name := poolName(q)
		if _, twice := d.Pools[name]; twice {
			return nil, fmt.Errorf("the queues %s and %s would get the same pool name, %s: run one of them with a magne.yaml of your own (--print)", d.Pools[name].Queue, q, name)
		}
		p := pool{Queue: queueKey(q, name), Codec: a.Framework, App: a.Name, Store: w.Records, Threads: w.Threads, Recycle: recycle(a, w), Process: processOf(a, w)}
		if len(queues) == 1 && w.Least > 0 {
			p.Size = &size{Min: w.Least, Max: n}
		} else if len(queues) == 1 {
			p.Workers = n
		} else {
			p.Size = sharedSize(a, w)
		}
		p.Watermarks = watermarks(a, w, n)
		d.Pools[name] = p
		if a.Framework == "dramatiq" {
			d.Pools[name+".DQ"] = delayPool(a, &p, queueKey(q, name, ".DQ"))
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

// delayPool returns the pool for the delay queue of p, a Dramatiq pool. It needs a worker only if no one
// else can read when a message is due.
func delayPool(a *App, p *pool, queue string) pool {
	delayed := pool{Queue: queue, Codec: a.Framework, Store: p.Store, Watermarks: map[string]int{"high": 100}}
	if a.CustomEncoder {
		delayed.App = p.App
		delayed.Threads = p.Threads
		delayed.Process = p.Process
	}
	return delayed
}

// watermarks returns the watermarks of a pool with n processes, or nil for adaptive prefetch.
func watermarks(a *App, w Wishes, n int) map[string]int {
	each := prefetch(a, w)
	high := max(min(n*max(w.Threads, 1)*each, 65535), n*w.Threads)
	if w.PerProcess > 0 {
		each = 1
		high = min(n*w.PerProcess, 65535)
	}
	switch {
	case each == usualPrefetch:
		return nil
	case each == 1 && high > 1: // with the default low of high/2, half of the workers would be idle
		return map[string]int{"high": high, "low": high - 1}
	}
	return map[string]int{"high": high}
}

// shutdownOf returns how long running tasks may continue after SIGTERM. With REMAP_SIGTERM, that
// signal starts Celery's cold shutdown, which waits only for the soft shutdown timeout.
func shutdownOf(a *App) string {
	if !a.RemapSigterm {
		return "24h"
	}
	return max(time.Duration(min(a.SoftShutdown, 24*3600)*float64(time.Second)), time.Millisecond).String()
}

// queuesOf returns the queues to consume. A Celery application has already applied the command-line
// flags to its list, because its signal handlers may add queues.
func queuesOf(a *App, w Wishes) (queues []string) {
	for _, q := range a.Queues {
		if a.Framework != "dramatiq" || w.Queues == nil || slices.Contains(w.Queues, q.Name) {
			queues = append(queues, q.Name)
		}
	}
	return queues
}

func processes(a *App, w Wishes) int { return first(w.Concurrency, a.Concurrency, usableCPUs()) }

// Warnings lists the ways in which the generated configuration behaves differently from the
// framework's own worker.
func Warnings(a *App, w Wishes) []string {
	queues := len(queuesOf(a, w))
	n := first(w.Concurrency, a.Concurrency)
	if n == 0 || queues <= n || sharedSize(a, w).Running > 0 {
		return a.settingWarnings()
	}
	return append(a.settingWarnings(), fmt.Sprintf("each of the %d queues has a process of its own, which is more than the %d asked for: "+
		"jobs that must not run at the same time need one queue", queues, n))
}

// processOf returns a pool's process settings, or nil if none are needed. If the broker differs from
// the one in the application's settings, it passes the URL on, so that tasks publish to the same
// broker.
func processOf(a *App, w Wishes) *process {
	url := w.Broker
	p := &process{CWD: literal(w.Dir)}
	for _, word := range w.Command {
		p.Command = append(p.Command, literal(word))
	}
	for _, fork := range a.Forks {
		p.Command = append(p.Command, literal("--fork-function="+fork))
	}
	if w.Embedded || w.Broker == "" && a.BrokerURL == "" && w.Listen != "" {
		url = embeddedURL
		if w.Listen != "" {
			url = "amqp://guest:guest@" + w.Listen + "//"
		}
	}
	env := map[string]string{}
	if url != "" && a.Framework == "dramatiq" { // Dramatiq has no environment variable for the URL, and pika does not read // as a virtual host
		p.Command = append(p.Command, "--broker", strings.TrimSuffix(url, "//"))
	} else if url != "" {
		env["CELERY_BROKER_URL"] = literal(url)
	}
	if w.Backend != "" {
		env["CELERY_RESULT_BACKEND"] = literal(w.Backend)
	}
	p.Env = env
	if p.Command == nil && p.CWD == "" && len(env) == 0 {
		return nil
	}
	return p
}

// embeddedURL is the default address of the embedded broker.
const embeddedURL = "amqp://guest:guest@127.0.0.1:5672//"

// literal escapes "${" so that magne.yaml does not expand it as a variable.
func literal(text string) string { return strings.ReplaceAll(text, "${", "$${") }

// queueKey returns the value for a pool's queue key: queue with the suffix end, or "" if the default,
// the pool's name, is right.
func queueKey(queue, pool string, end ...string) string {
	if queue == pool {
		return ""
	}
	return queue + strings.Join(end, "")
}

// usualPrefetch is Celery's default prefetch multiplier. An application that keeps the default gets
// adaptive prefetch instead, which makes short tasks faster.
const usualPrefetch = 4

// prefetch returns how many messages to prefetch per process.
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
	if a.Concurrent() { // Celery replaces only the children of its prefork pool
		return r
	}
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

// CheckBroker returns an error if magne-actors cannot consume from the application's broker.
func CheckBroker(a *App, w Wishes) error {
	_, err := brokerOf(a, w)
	return err
}

// brokerOf returns the broker section of the configuration, or nil for the embedded broker.
func brokerOf(a *App, w Wishes) (*brokerSection, error) {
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
	return &brokerSection{urls[0], urls[1:], a.TLS}, nil
}

// errNoURL does not quote the URL, because any part of a malformed URL may be the password.
var errNoURL = errors.New("the application's broker_url is not a valid URL: want amqp://user:password@host:5672/vhost, with special characters in the password percent-encoded, such as %3B for a semicolon")

// otherBroker returns the refusal of a broker that is not RabbitMQ.
func otherBroker(scheme string) RefusalError {
	keep := "keep result_backend as it is"
	if strings.Contains(scheme, "redis") || scheme == "sentinel" {
		keep = "keep Redis as the result backend"
	}
	return RefusalError{
		What: fmt.Sprintf("the application's broker is %.30s, and magne-actors runs Celery applications on RabbitMQ", scheme),
		Do: "change broker_url to amqp://... on senders and workers, " + keep + ", and let one `celery worker` drain the old queue; see docs/celery.md. " +
			"To try it without RabbitMQ, use --embedded and send to " + embeddedURL,
	}
}

// brokerURL converts a framework's broker URL to the form that magne.yaml uses.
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
		return "", otherBroker(scheme)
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

// complete fills in the defaults of the frameworks' AMQP libraries: user and password guest, host
// localhost, and the virtual host "/" for the paths "", "/" and "//".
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
	u.Path = "/" + host
	u.RawPath = "/" + url.PathEscape(host)
}

var odd = regexp.MustCompile(`[^A-Za-z0-9_.-]+`)

// poolName derives a valid pool name from a queue name.
func poolName(queue string) string {
	name := strings.TrimLeft(odd.ReplaceAllString(queue, "-"), "-.")
	if name == "" {
		name = "tasks"
	}
	return name[:min(len(name), 64)]
}
