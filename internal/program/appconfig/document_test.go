package appconfig

import (
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/redact"
)

func TestDocument(t *testing.T) {
	unlimited := 0
	celery := func(change func(*App)) *App {
		a := &App{Framework: "celery", Name: "proj", Concurrency: 2, Queues: []Queue{{Name: "celery"}}}
		if change != nil {
			change(a)
		}
		return a
	}
	dramatiq := &App{Framework: "dramatiq", Name: "proj.tasks", BrokerURL: "amqp://mq:5672/%2F", Queues: []Queue{{Name: "mail"}}}
	for name, tt := range map[string]struct {
		app    *App
		wishes Wishes
		want   []string // parts of the document
		err    string
	}{
		"several queues share the CPUs": {
			celery(func(a *App) { a.Queues = []Queue{{Name: "mail"}, {Name: "a b"}} }),
			Wishes{Prefetch: -1},
			[]string{"  mail:\n    codec: celery\n", "  a-b:\n    queue: a b\n", "size: {min: 1, max: 2, share: celery}"},
			"",
		},
		"only the application can read an eta": {
			&App{Framework: "dramatiq", Name: "m", Queues: dramatiq.Queues, CustomEncoder: true}, Wishes{Prefetch: -1}, []string{"  mail.DQ:\n    codec: dramatiq\n    app: m\n"}, "",
		},
		"processes that follow the load": {celery(nil), Wishes{Prefetch: -1, Concurrency: 8, Least: 2}, []string{"size: {min: 2, max: 8}\n"}, ""},
		"gevent runs -c tasks in one process": {
			celery(func(a *App) { a.Pool = "gevent" }), Wishes{Prefetch: -1, Concurrency: 500}, []string{"workers: 1\n    concurrency: 500\n", "-P, gevent]"}, "",
		},
		"more threads than one process can have": {
			celery(func(a *App) { a.Pool = "threads" }), Wishes{Prefetch: 1, Concurrency: 50_000, Processes: 2}, []string{"workers: 10\n    concurrency: 10000\n", "high: 100000"}, "",
		},
		"--processes with prefork": {celery(nil), Wishes{Processes: 2}, nil, "--processes is for -P gevent"},
		"solo with two queues": {
			celery(func(a *App) { a.Pool, a.Queues = "solo", []Queue{{Name: "a"}, {Name: "b"}} }), Wishes{Prefetch: -1}, []string{"size: {min: 1, max: 1, share: celery, running: 1}"}, "",
		},
		"limits of a process": {
			celery(func(a *App) { a.MaxTasks, a.MaxMemory = 100, 200000 }),
			Wishes{Prefetch: -1, MaxTasks: 5},
			[]string{"recycle: {max_rss: 200000KiB, max_tasks: 5}"},
			"",
		},
		"no limit of the prefetch":   {celery(func(a *App) { a.PrefetchMultiplier = &unlimited }), Wishes{Prefetch: -1}, []string{"high: 65535"}, ""},
		"one message for each child": {celery(nil), Wishes{Prefetch: 1}, []string{"workers: 2\n    watermarks: {high: 2, low: 1}\n"}, ""},
		"another broker":             {celery(nil), Wishes{Broker: "pyamqp://u:p$x@mq/v"}, []string{"url: amqp://u:p$x@mq/v", "CELERY_BROKER_URL: pyamqp://u:p$x@mq/v"}, ""},
		"embedded, whatever it says": {celery(func(a *App) { a.BrokerURL = "redis://h" }), Wishes{Embedded: true}, []string{"shutdown: 24h\npools:", "CELERY_BROKER_URL: amqp://guest:guest@127.0.0.1:5672//"}, ""},
		"the tutorial's broker":      {celery(func(a *App) { a.BrokerURL = "amqp://" }), Wishes{}, []string{"url: amqp://guest:guest@localhost/%2F\n"}, ""},
		"another tutorial's broker":  {celery(func(a *App) { a.BrokerURL = "pyamqp://guest@localhost//" }), Wishes{}, []string{"url: amqp://guest:guest@localhost/%2F\n"}, ""},
		"a cluster with TLS": {celery(func(a *App) {
			a.BrokerURL, a.TLS = "amqp://u:p@a/v;amqp://u:p@b/v", map[string]string{"ca_file": "/ca"}
		}), Wishes{}, []string{"url: amqps://u:p@a/v\n", "- amqps://u:p@b/v\n", "ca_file: /ca"}, ""},
		"a semicolon in the password":                    {celery(func(a *App) { a.BrokerURL = "amqp://u:hunter2;x@h" }), Wishes{}, nil, "is not a valid URL"},
		"a virtual host":                                 {celery(func(a *App) { a.BrokerURL = "amqp://u:p@h:5673/a/b" }), Wishes{}, []string{"url: amqp://u:p@h:5673/a%2Fb\n"}, ""},
		"a broker that is not ours":                      {celery(func(a *App) { a.BrokerURL = "redis://:hunter2@h" }), Wishes{}, nil, "the application's broker is redis"},
		"nothing left":                                   {celery(func(a *App) { a.Queues = nil }), Wishes{}, nil, "no queue left"},
		"two queues with one name":                       {celery(func(a *App) { a.Queues = []Queue{{Name: "a b"}, {Name: "a-b"}} }), Wishes{}, nil, "would get the same pool name"},
		"dramatiq publishes to the embedded broker, too": {dramatiq, Wishes{Embedded: true, Command: []string{"w"}}, []string{"[w, --broker, 'amqp://guest:guest@127.0.0.1:5672']"}, ""},
		"dramatiq_queue_prefetch":                        {dramatiq, Wishes{Prefetch: -1, Threads: 8, Concurrency: 1, PerProcess: 1}, []string{"watermarks: {high: 1}\n"}, ""},
		"the forks of middleware":                        {&App{Framework: "dramatiq", Queues: dramatiq.Queues, Forks: []string{"m:f"}}, Wishes{Command: []string{"w"}}, []string{"[w, '--fork-function=m:f']"}, ""},
		"the short path from Redis":                      {celery(func(a *App) { a.BrokerURL = "rediss://h" }), Wishes{}, nil, "on senders and workers, keep Redis as the result backend"},
		"REMAP_SIGTERM":                                  {celery(func(a *App) { a.RemapSigterm, a.SoftShutdown = true, 10 }), Wishes{}, []string{"shutdown: 10s\n"}, ""},
		"a soft shutdown without REMAP_SIGTERM":          {celery(func(a *App) { a.SoftShutdown = 10 }), Wishes{}, []string{"shutdown: 24h\n"}, ""},
		"dramatiq, another queue":                        {dramatiq, Wishes{Queues: []string{"video"}}, nil, "no queue left"},
		"dramatiq has delayed queues":                    {dramatiq, Wishes{Prefetch: 2, Threads: 8, Concurrency: 2}, []string{"  mail.DQ:\n    codec: dramatiq\n    watermarks: {high: 100}\n", "concurrency: 8", "high: 32"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			text, err := Document(tt.app, tt.wishes)
			if tt.err != "" {
				if err == nil || !strings.Contains(err.Error(), tt.err) || strings.Contains(err.Error(), "hunter2") {
					t.Errorf("got %s, %v, want an error with %q", text, err, tt.err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			for _, want := range tt.want {
				if !strings.Contains(string(text), want) {
					t.Errorf("no %q in\n%s", want, text)
				}
			}
		})
	}
}

func TestWarnings(t *testing.T) {
	a := &App{Framework: "celery", Queues: []Queue{{Name: "a"}, {Name: "b"}}}
	for processes, want := range []int{0, 1, 0} {
		if got := Warnings(a, Wishes{Concurrency: processes}); len(got) != want {
			t.Errorf("-c %d: got %q, want %d warnings", processes, got, want)
		}
	}
}

func TestMaskPasswords(t *testing.T) {
	a := &App{Framework: "celery", Name: "proj", Queues: []Queue{{Name: "celery"}}}
	text, err := Document(a, Wishes{Broker: "amqp://shop:s3cret@mq1//;amqp://shop:s3cret@mq2//", Backend: "redis://:s3@cret@cache/0"})
	got := redact.Passwords(string(text))
	if err != nil || strings.Contains(got, "cret") || !strings.Contains(got, "amqp://shop:xxxxx@mq1/") || !strings.Contains(got, "redis://:xxxxx@cache/0") {
		t.Errorf("got %s, %v; want the URLs without their passwords", got, err)
	}
}
