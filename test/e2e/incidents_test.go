package e2e_test

import (
	"fmt"
	"html"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

// incident is something that keeps work from getting done, caused on a real instance.
type incident struct {
	name  string
	cause func(s *scene)
	kind  string   // of the warning
	says  []string // in its cause
	then  func(s *scene)
}

// scene is the instance that has an incident, with its web UI and its metrics.
type scene struct {
	*instance.App
	t     *testing.T
	web   string
	queue string
	fix   func() // removes the cause of the incident
}

// run starts the instance. Its one pool, work, has the given options and runs incident_worker.py.
func (s *scene) run(setup instance.Setup, options string) {
	s.launch(setup, fmt.Sprintf("mode: process, workers: 2, shutdown: 100ms, process: {command: [%q, -B, %q], env: {PYTHONPATH: %q}}, %s",
		python, testenv.File(s.t, "test/e2e/testdata/incident_worker.py"), testenv.File(s.t, "sdk/python"), options))
	s.Healthy()
}

func (s *scene) launch(setup instance.Setup, options string) {
	setup.Pools, setup.HTTP = fmt.Sprintf("work: {queue: %q, %s}", s.queue, options), true
	setup.Env = append(setup.Env, "MAGNE_CONTROL_WEB_LISTEN="+s.web)
	s.App = instance.Launch(s.t, setup)
	s.Listening()
}

// runProgramWithLargeJobs starts a pool with the key program, whose Jobs has a body limit of 2 MiB.
func (s *scene) runProgramWithLargeJobs() {
	dir := s.t.TempDir()
	const program = "from magne_actors import *\nworker = Worker(jobs=Jobs(max_body=2 << 20))\nworker.add(lambda: None, 'quick')\n"
	if err := os.WriteFile(filepath.Join(dir, "tasks.py"), []byte(program), 0o600); err != nil {
		s.t.Fatal(err)
	}
	s.launch(instance.Setup{}, fmt.Sprintf("program: 'tasks:worker', process: {cwd: %q, env: {PYTHONPATH: %q, PYTHONDONTWRITEBYTECODE: '1'}}",
		dir, testenv.File(s.t, "sdk/python")))
	s.Healthy()
}

// rabbitMQ has the instance use a queue of its own on the shared RabbitMQ. An incident that
// leaves messages in the delay queues must not use it, because other tests read those.
func (s *scene) rabbitMQ() instance.Setup {
	r := instance.Dial(s.t, testenv.RabbitMQ(s.t))
	s.queue = r.Name("incident")
	return instance.Setup{URL: r.URL}
}

// another starts a second instance on the embedded broker of the first.
func (s *scene) another(top string) {
	testenv.Eventually(s.t, "the first instance leads", func() (bool, any) {
		_, text := s.Get("/metrics")
		return strings.Contains(text, "\nmagne_fleet_leader 1\n"), text
	})
	instance.Start(s.t, instance.Setup{URL: "amqp://guest:guest@" + s.Listen, Top: top, Pools: "work: {throttle: api, tasks: {quick: {builtin: echo}}}"})
}

// framework runs an application of testdata whose downstream service is down.
func (s *scene) framework(module string, command ...string) {
	http := instance.FreeAddress(s.t)
	a := runApplicationWith(s.t, module, "testdata", []string{"MAGNE_CONTROL_WEB_LISTEN=" + s.web, "MAGNE_METRICS_LISTEN=" + http}, command...)
	s.App, a.HTTP = a.App, http
	a.publisher(module+"_down.py", "")
}

func (s *scene) sql(url, statements string) {
	s.t.Helper()
	db, err := database.Open(url, database.Options{})
	if err == nil {
		defer db.Close()
		_, err = db.ExecContext(s.t.Context(), statements)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *scene) send(n int, words ...string) { s.PublishTo(s.queue, n, words...) }

// metrics waits until /metrics has all the lines.
func (s *scene) metrics(lines ...string) {
	s.t.Helper()
	testenv.Eventually(s.t, fmt.Sprint("the metrics ", lines), func() (bool, any) {
		_, text := s.Get("/metrics")
		return !slices.ContainsFunc(lines, func(line string) bool { return !strings.Contains(text, "\n"+line+"\n") }), text
	})
}

// attempted waits for the number of a task's attempts. The number of settlements would not be exact, because a pool
// with short jobs changes its prefetch, and can then requeue a delivery.
func (s *scene) attempted(task, outcome string, n int) {
	s.t.Helper()
	s.metrics(fmt.Sprintf(`magne_task_attempts_total{outcome=%q,pool="work",task=%q} %d`, outcome, task, n))
}

func (s *scene) warnings() []supervisor.Warning {
	s.t.Helper()
	status, err := control.Client{Socket: s.Socket}.Status(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	return status.Warnings
}

func (s *scene) cleared() {
	s.t.Helper()
	testenv.Eventually(s.t, "no warning is left", func() (bool, any) { return len(s.warnings()) == 0, s.warnings() })
}

// continues removes the cause, and checks that the pool then works again without a restart.
func (s *scene) continues() {
	s.t.Helper()
	s.fix()
	s.cleared()
	s.Healthy()
	s.send(1, "quick")
	testenv.Eventually(s.t, "a task has succeeded", func() (bool, any) {
		_, text := s.Get("/metrics")
		return !strings.Contains(text, `magne_settlements_total{pool="work",verdict="acked"} 0`), text
	})
}

func (s *scene) command(args ...string) instance.Result {
	return instance.CommandIn(s.t, s.Dir, nil, nil, append(args, "--socket", s.Socket)...)
}

// textOf makes the sentences of a page look like those of a command.
func textOf(page string) string {
	return strings.NewReplacer("<code>", "`", "</code>", "`").Replace(html.UnescapeString(page))
}

// reported checks the rule: the log, status, why, the web UI and a metric all report the incident,
// and all but the metric give its cause and its remedy. The log comes first, because it must not
// depend on somebody looking.
func (s *scene) reported(c incident) {
	s.Says(`"kind":"` + c.kind + `"`)
	var w supervisor.Warning
	testenv.Eventually(s.t, fmt.Sprintf("the warning %s says %q", c.kind, c.says), func() (bool, any) {
		all := s.warnings()
		i := slices.IndexFunc(all, func(w supervisor.Warning) bool { return w.Kind == c.kind })
		if i >= 0 {
			w = all[i]
		}
		return i >= 0 && !slices.ContainsFunc(c.says, func(text string) bool { return !strings.Contains(w.Cause, text) }), all
	})
	if w.Remedy == "" {
		s.t.Errorf("%+v has no remedy", w)
	}
	_, logged, _ := strings.Cut(s.Stderr.String(), `"kind":"`+c.kind+`"`)
	logged, _, _ = strings.Cut(logged, "\n")
	instance.Contains(s.t, logged, `"cause":"`, `"remedy":"`)

	wants := append([]string{w.Remedy}, c.says...)
	status := s.command("status", "--strict")
	if status.Code == 0 || strings.Contains(status.Stdout, "HEALTHY") {
		s.t.Errorf("status --strict ends with %d and says:\n%s", status.Code, status.Stdout)
	}
	instance.Contains(s.t, status.Stdout, wants...)
	instance.Contains(s.t, s.command("why").Stdout, wants...)
	if w.Name == "work" {
		instance.Contains(s.t, s.command("why", "work").Stdout, wants...)
	}
	readPage := signInToUI(s.t, s.App)
	testenv.Eventually(s.t, fmt.Sprintf("the web UI says %q", wants), func() (bool, any) {
		page := textOf(readPage(""))
		return !slices.ContainsFunc(wants, func(text string) bool { return !strings.Contains(page, text) }), page
	})
	testenv.Eventually(s.t, "the metric of the warning", func() (bool, any) {
		_, text := s.Get("/metrics")
		return strings.Contains(strings.ReplaceAll(text, `copy="1",`, ""), fmt.Sprintf(`magne_warning{kind=%q,name=%q} 1`, w.Kind, w.Name)), text
	})
}

const refused = "ConnectionError: the billing service refuses connections"

var impatient = instance.Setup{Env: []string{"MAGNE_CONTROL_STUCK_AFTER=1s"}}

// namesCharge checks the warning and the counter for the failing task of a Celery or Dramatiq application.
func (s *scene) namesCharge() {
	s.reported(incident{kind: "task_keeps_failing", says: []string{`The task "charge" has had 5 failed attempts`, refused}})
	_, text := s.Get("/metrics")
	instance.Contains(s.t, text, `task="charge"} 5`+"\n")
}

var incidents = []incident{
	{"two tasks fail among many good jobs", func(s *scene) {
		s.run(instance.Setup{}, "retry: {max_attempts: 3, initial: 10ms, tasks: {divide: {max_attempts: 1}}}")
		s.send(50, "quick")
		s.send(3, "call_service")
		s.attempted("quick", "succeeded", 50)
		s.attempted("call_service", "failed", 9)
		s.send(3, "divide", "0")
		s.attempted("divide", "failed", 3)
		s.send(1, "quick")
	}, "task_keeps_failing", []string{`The task "call_service" has had 9 failed attempts`, "may have begun earlier", refused}, func(s *scene) {
		s.Says(`"warning raised","kind":"task_keeps_failing","name":"work","task":"divide"`)
		instance.Contains(s.t, s.Look(0, "status"), "2 WARNINGS", "ZeroDivisionError")
		s.Ready(200, `"ready":true`)
		s.metrics(`magne_pool_condition{condition="failing",pool="work"} 0`)
		s.send(1, "divide", "1")
		s.Says(`"warning cleared","kind":"task_keeps_failing","name":"work","task":"divide"`)
	}},
	{"a service is down, with long retry delays", func(s *scene) {
		s.run(instance.Setup{}, "retry: {initial: 10m, max: 1h}")
		s.send(200, "call_service")
	}, "tasks_failing", []string{"None of 200 attempts", "200 retries are waiting", refused}, func(s *scene) {
		s.metrics(`magne_retries_waiting{pool="work"} 200`, `magne_pool_condition{condition="failing",pool="work"} 1`, `magne_queue_wait_seconds_count{pool="work"} 200`)
		s.Look(0, "status") // a restart would not help, so health checks still pass
		s.Ready(200, `"condition":"failing"`)
	}},
	{"a service is down, without retries", func(s *scene) {
		s.run(s.rabbitMQ(), "retry: {max_attempts: 1}")
		s.send(7, "call_service")
	}, "tasks_failing", []string{"All of its jobs have failed", refused}, func(s *scene) { s.metrics(`magne_dead_letters{pool="work"} 7`) }},
	{"Celery retries by itself", func(s *scene) {
		s.framework("celery", "celery", "-A", "celery_down", "-c", "1")
	}, "tasks_failing", []string{"5 retries are waiting", refused}, (*scene).namesCharge},
	{"Dramatiq retries by itself", func(s *scene) {
		if exec.Command(python, "-c", "import dramatiq").Run() != nil {
			s.t.Skip("Debian has no Dramatiq to install: name a directory that has it in PYTHONPATH")
		}
		s.framework("dramatiq", "dramatiq", "dramatiq_down", "--embedded", "-p", "1")
	}, "tasks_failing", []string{"5 retries are waiting", refused}, (*scene).namesCharge},
	{"workers crash between good tasks", func(s *scene) {
		s.run(instance.Setup{}, "retry: {initial: 1h, max: 1h}")
		s.Look(0, "scale", "work", "1")
		for i := range 3 {
			s.send(1, "quick")
			s.send(1, "die")
			s.Settled("work", 2*i+2)
		}
	}, "workers_crashing", []string{"crashed 3 times", "SIGKILL"}, func(s *scene) {
		s.metrics(`magne_worker_crashes_total{pool="work"} 3`, `magne_restarts_total{child="work",kind="slot",reason="error"} 3`)
		instance.Contains(s.t, s.Look(0, "events"), "crashed")
		instance.Contains(s.t, s.command("status").Stdout, "has often run out of memory")
	}},
	{"a job's process is killed again and again", func(s *scene) {
		s.run(instance.Setup{}, "timeout: 1h")
		s.Rewrite("workers: 2", "workers: 1") // `scale` would raise a warning of its own after a few seconds
		s.Look(0, "reload")
		s.Until("one worker is left", func(root *supervisor.Node, _ int) bool { return instance.Find(root, "work/2") == nil })
		instance.CommandIn(s.t, s.Dir, nil, nil, "publish", "-c", s.Config, "--id", "export-1", "nap", "3600").Want(s.t, 0)
		for i := range 3 {
			s.UntilNode("work/1", "the job runs", func(n *supervisor.Node) bool { return n.Task == "export-1" && n.Generation == int64(i+1) })
			s.Look(0, "worker", "kill", "work/1")
		}
	}, "job_interrupted", []string{"export-1", "interrupted 3 times"}, func(s *scene) {
		s.UntilNode("work/1", "the job runs", func(n *supervisor.Node) bool { return n.Task == "export-1" && n.Generation == 4 })
		s.Look(0, "cancel", "export-1")
		s.cleared()
	}},
	{"child jobs go to a queue without a pool", func(s *scene) {
		s.run(instance.Setup{}, "timeout: 1h")
		s.send(4, "forward", "push")
		s.Settled("work", 4)
	}, "jobs_undelivered", []string{`the queue "push"`, "send_to"}, func(s *scene) {
		instance.Contains(s.t, s.command("status").Stdout, "4 dead letters", "dlq replay work --reason undelivered")
		readPage := signInToUI(s.t, s.App)
		testenv.Eventually(s.t, "the web UI counts the dead letters", func() (bool, any) {
			page := textOf(readPage(""))
			return strings.Contains(page, "moved 4 jobs"), page
		})
		s.Rewrite("work: {", "push: {tasks: {quick: {builtin: echo}}}\n  work: {")
		s.Look(0, "reload")
		s.send(1, "forward", "push")
		s.Settled("push", 1)
		s.cleared()
		s.Look(0, "dlq", "replay", "work", "--reason", "undelivered")
		s.Settled("push", 5)
	}},
	{"the dead letters of child jobs are dropped", func(s *scene) {
		s.run(instance.Setup{}, "timeout: 1h")
		s.send(2, "forward", "push")
		s.Settled("work", 2)
	}, "jobs_undelivered", []string{`the queue "push"`}, func(s *scene) {
		s.Look(0, "dlq", "list", "work")
		instance.Contains(s.t, s.command("status").Stdout, "jobs_undelivered")
		s.Look(0, "dlq", "drop", "work", "--all", "--yes")
		s.cleared()
	}},
	{"a replica keeps crashing", func(s *scene) {
		s.launch(instance.Setup{Top: "processes: 2"}, "tasks: {quick: {builtin: echo}}")
		for i := range 3 {
			s.UntilNode("copy/1", "it is up", func(n *supervisor.Node) bool { return n.State == "up" && instance.Number(n.Restarts) == i })
			s.killProcess("copy/1")
		}
	}, "replicas_crashing", []string{"crashed 3 times", "copy/1", "SIGKILL"}, func(s *scene) {
		instance.Contains(s.t, s.command("status").Stdout, "has often run out of memory")
	}},
	{"workers cannot start", func(s *scene) {
		s.launch(instance.Setup{}, `mode: process, workers: 1, process: {command: ["false"]}, intensity: 1, on_exhausted: park`)
	}, "pool_stopped", []string{"crashed too often"}, nil},
	{"workers cannot start in two replicas", func(s *scene) {
		command := fmt.Sprintf(`test -e %s && exec %s -B %s`, filepath.Join(s.t.TempDir(), "fixed"), python, testenv.File(s.t, "test/e2e/testdata/incident_worker.py"))
		s.fix = func() { _ = os.WriteFile(strings.Fields(command)[2], nil, 0o600) }
		s.launch(instance.Setup{Top: "processes: 2"}, fmt.Sprintf(`mode: process, workers: 1, process: {command: [sh, -c, %q], env: {PYTHONPATH: %q}}, intensity: 1, on_exhausted: park`,
			command, testenv.File(s.t, "sdk/python")))
	}, "pool_stopped", []string{"crashed too often"}, func(s *scene) {
		s.metrics(`magne_parked{copy="1",pool="work"} 1`, `magne_parked{copy="2",pool="work"} 1`)
		s.fix()
		s.Look(0, "restart", "work") // as the remedy says
		s.Healthy()
	}},
	{"workers hang, with a backlog", func(s *scene) {
		s.run(instance.Setup{URL: s.rabbitMQ().URL, Env: impatient.Env}, "timeout: 0s")
		s.send(192, "nap", "3600")
	}, "tasks_hanging", nil, func(s *scene) {
		s.metrics(`magne_tasks_waiting{pool="work"} 190`, `magne_pool_condition{condition="stuck",pool="work"} 1`)
	}},
	{"workers hang, without a backlog", func(s *scene) {
		s.run(impatient, "timeout: 0s")
		s.send(20, "quick")
		s.Settled("work", 20)
		s.send(2, "nap", "3600")
	}, "tasks_hanging", []string{"2 jobs may be hanging", "nap"}, nil},
	{"jobs ignore their timeout", func(s *scene) {
		s.launch(instance.Setup{}, fmt.Sprintf("mode: process, workers: 1, shutdown: 100ms, process: {command: [%q, -B, %q, '10'], env: {PYTHONPATH: %q}}",
			python, testenv.File(s.t, "test/e2e/testdata/incident_worker.py"), testenv.File(s.t, "sdk/python")))
		s.Healthy()
		for i := range 2 {
			s.send(1, "nap", "3600")
			s.send(1, "block")
			s.metrics(fmt.Sprint(`magne_slot_overdue_jobs{pool="work",slot="1"} `, i+1))
		}
	}, "tasks_ignore_timeout", []string{"2 jobs did not stop", "block"}, func(s *scene) {
		s.send(1, "quick")
		s.metrics(`magne_settlements_total{pool="work",verdict="acked"} 1`, `magne_slot_processes{pool="work",slot="1"} 2`)
		s.Look(0, "pause", "work")
		s.Look(0, "worker", "kill", "work/1")
		s.metrics(`magne_slot_processes{pool="work",slot="1"} 1`, `magne_slot_overdue_jobs{pool="work",slot="1"} 0`)
	}},
	{"the quota is used up", func(s *scene) {
		s.run(instance.Setup{Top: "throttles: {api: {rate: 3/h, burst: 3}}"}, "throttle: api")
		s.send(10, "quick")
	}, "throttle_exhausted", []string{"api"}, nil},
	{"fair queuing defers a flood", func(s *scene) {
		s.run(instance.Setup{}, "fair: task")
		s.send(300, "nap", "1")
	}, "backlog_deferred", []string{"Fair queuing has deferred"}, func(s *scene) {
		s.Look(0, "pause", "work")
		s.Empty("work")
		instance.Contains(s.t, s.command("queue", "purge", s.queue, "--yes").Want(s.t, 0).Stdout, "or fair queuing had deferred")
		testenv.Eventually(s.t, "nothing waits after a purge", func() (bool, any) {
			s.command("queue", "purge", s.queue, "--yes").Want(s.t, 0) // a message between two delay queues was in neither
			_, text := s.Get("/metrics")
			return strings.Contains(text, "\n"+`magne_queue_messages{pool="work"} 0`), text
		})
	}},
	{"no message has the throttle's key", func(s *scene) {
		s.run(instance.Setup{Top: `throttles: {api: {rate: 100/s, per: "kwarg:tenant"}}`}, "throttle: api")
		s.send(40, "quick", "acme")
	}, "throttle_key_missing", []string{"kwarg:tenant"}, nil},
	{"another instance overrules a throttle", func(s *scene) {
		s.run(instance.Setup{Top: "throttles: {api: {rate: 2/s}}"}, "throttle: api")
		s.another("throttles: {api: {rate: 100/s}}\nfleet: {name: blog}")
	}, "throttle_overruled", []string{"blog", "100/s", "2/s"}, nil},
	{"another instance overrules a schedule", func(s *scene) {
		s.run(instance.Setup{Top: "throttles: {api: {rate: 2/s}}\nschedules: {cleanup: {every: 1h, task: quick}}"}, "throttle: api")
		s.another("throttles: {api: {rate: 2/s}}\nschedules: {cleanup: {every: 2h, task: quick}}\nfleet: {name: blog}")
	}, "schedule_overruled", []string{"blog", "every 2h"}, nil},
	{"no worker has a schedule's task", func(s *scene) {
		s.run(instance.Setup{Top: "schedules: {nightly: {every: 24h, task: quik}}"}, "timeout: 1h")
	}, "schedule_task_unknown", []string{"quik"}, nil},
	{"a schedule's queue does not exist", func(s *scene) {
		s.launch(instance.Setup{Top: "schedules: {report: {every: 1s, task: report, queue: elsewhere}}"}, "tasks: {quick: {builtin: echo}}")
	}, "schedule_failing", []string{"report"}, nil},
	{"the broker is down", func(s *scene) {
		b := instance.StartBroker(s.t)
		s.run(instance.Setup{URL: b.URL}, "timeout: 1h")
		b.Kill()
		s.fix = func() { b.Again(s.t) }
	}, "pool_stuck", []string{"broker"}, (*scene).continues},
	{"the job store is down", func(s *scene) {
		s.launch(instance.Setup{Top: fmt.Sprintf("store: {url: 'postgres://magne@/jobs?host=%s'}", s.t.TempDir())}, "store: true, tasks: {quick: {builtin: echo}}")
	}, "store_unavailable", []string{"postgres://magne@/jobs", "failed to connect"}, func(s *scene) {
		s.metrics("magne_store_up 0", `magne_pool_condition{condition="stuck",pool="work"} 1`)
	}},
	{"the job store is slow", func(s *scene) {
		url := testenv.StartPostgres(s.t).URL
		s.launch(instance.Setup{Top: fmt.Sprintf("store: {url: %q}", url)}, "store: true, tasks: {quick: {builtin: echo}}")
		s.Healthy()
		s.sql(url, `CREATE FUNCTION delay() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(1); RETURN NULL; END';
			CREATE TRIGGER delay BEFORE INSERT ON magne_job EXECUTE FUNCTION delay()`)
		s.send(500, "quick")
		s.fix = func() {
			s.sql(url, "CREATE OR REPLACE FUNCTION delay() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'")
		}
	}, "store_slow", []string{"is slow: a write takes"}, (*scene).continues},
	{"the broker's certificate is not trusted", func(s *scene) {
		b := httptest.NewUnstartedServer(nil) // the handshake fails before the protocol matters
		b.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
		b.StartTLS()
		s.t.Cleanup(b.Close)
		s.launch(instance.Setup{URL: "amqps://guest:guest@" + b.Listener.Addr().String()}, "tasks: {quick: {builtin: echo}}")
	}, "pool_stuck", []string{"TLS connection to the broker fails", "certificate signed by unknown authority"}, nil},
	{"another instance has another job store", func(s *scene) {
		b := instance.StartBroker(s.t)
		const pool = "store: true, tasks: {quick: {builtin: echo}}"
		setup := func() instance.Setup {
			return instance.Setup{URL: b.URL, Top: fmt.Sprintf("store: {url: 'sqlite:%s/jobs.db'}", s.t.TempDir())}
		}
		s.launch(setup(), pool)
		s.Healthy()
		s.metrics("magne_fleet_leader 1")
		s.web = instance.FreeAddress(s.t)
		s.launch(setup(), pool)
	}, "store_mismatch", []string{"jobs.db", "is not the one"}, nil},
	{"the queue does not exist", func(s *scene) {
		s.launch(instance.Setup{}, "declare: passive, tasks: {quick: {builtin: echo}}")
		s.fix = func() { s.command("topology", "apply", "-c", s.Config).Want(s.t, 0) }
	}, "pool_stuck", []string{"cannot consume"}, (*scene).continues},
	{"an endpoint answers 503", func(s *scene) {
		var up atomic.Bool
		e := instance.NewEndpoint(s.t)
		e.Answer = func(w http.ResponseWriter, _ *instance.Request) {
			if !up.Load() {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		}
		s.launch(impatient, fmt.Sprintf("retry: {initial: 500ms, max: 500ms, max_snoozes: 10000}, tasks: {quick: {http: {url: %q}}}", e.URL))
		s.Healthy()
		s.send(5, "quick")
		s.fix = func() { up.Store(true) }
	}, "tasks_failing", []string{"keep asking to run later", "503"}, (*scene).continues},
	{"the file was edited and not reloaded", func(s *scene) {
		s.run(instance.Setup{}, "timeout: 1h")
		s.Rewrite("workers: 2", "workers: 1")
	}, "config_differs", []string{"workers"}, func(s *scene) {
		s.Look(0, "reload")
		s.cleared()
		s.Says("warning cleared")
	}},
	{"a reload was refused", func(s *scene) {
		s.run(instance.Setup{}, "timeout: 1h")
		s.Rewrite("workers: 2", "wrokers: 2")
		s.Signal(syscall.SIGHUP)
	}, "config_differs", []string{"not valid", "wrokers"}, nil},
	{"an operator has scaled a pool", func(s *scene) {
		s.run(instance.Setup{}, "timeout: 1h")
		s.Look(0, "scale", "work", "1")
	}, "pool_overridden", []string{"the file says 2"}, func(s *scene) {
		s.Rewrite("workers: 2", "workers: 1")
		s.Look(0, "reload")
		s.cleared()
	}},
}

// TestIncidents runs several incidents at a time, outside the limit on parallel tests, because
// each spends most of its time waiting for a warning's grace period.
func TestIncidents(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var wg sync.WaitGroup
	room := make(chan struct{}, 7)
	for _, c := range incidents {
		room <- struct{}{}
		wg.Go(func() {
			defer func() { <-room }()
			t.Run(c.name, func(t *testing.T) {
				s := &scene{t: t, web: instance.FreeAddress(t), queue: "work"}
				c.cause(s)
				s.reported(c)
				if c.then != nil {
					c.then(s)
				}
			})
		})
	}
	wg.Wait()
}

// TestNoAlarmWhenHealthy works off a backlog behind a throttle, with a schedule and a task that asks
// to run later, through a restart of the workers, a reload and a restart of the instance.
func TestNoAlarmWhenHealthy(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := &scene{t: t, web: instance.FreeAddress(t), queue: "work"}
	setup := instance.Setup{Top: "throttles: {api: {rate: 20/s}}\nschedules: {tick: {every: 1h, task: quick}}", Env: []string{"MAGNE_CONTROL_WEB_LISTEN=" + s.web}}
	s.run(setup, "throttle: api")
	quietUntil := func(settled int) {
		t.Helper()
		s.UntilNode("router:work", fmt.Sprint(settled, " tasks are done"), func(n *supervisor.Node) bool {
			s.warnings() // the log has every warning that a check finds
			return instance.Number(n.Settled) >= settled
		})
		if log := s.Stderr.String(); strings.Contains(log, `"remedy"`) {
			t.Fatalf("got a warning:\n%s", log)
		}
	}
	s.send(5, "later")
	s.send(5000, "quick")
	quietUntil(20)
	s.Look(0, "worker", "restart", "work")
	s.Look(0, "restart", "work")
	s.Rewrite("20/s", "25/s")
	// The changed file raises a warning after 5 s, and a command can take that long to start.
	if _, err := (control.Client{Socket: s.Socket}).Do(t.Context(), control.Command{Verb: "reload"}); err != nil {
		t.Fatal(err)
	}
	quietUntil(150)
	s.Stop()
	s.Again(t, setup)
	s.Healthy()
	quietUntil(150)
	instance.Contains(t, s.Look(0, "status", "--strict"), "HEALTHY", "work: Busy.")
	s.metrics(`magne_worker_crashes_total{pool="work"} 0`, `magne_attempts_failed_total{pool="work"} 0`)
}
