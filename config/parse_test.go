package config_test

import (
	"bytes"
	stdcmp "cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/supervisor"
)

// TestParse runs testdata/parse/*.txt:
//
//	parse [NAME=VALUE ...]     errors, or ok, and the warnings
//	show [NAME=VALUE ...]      the same, and the values of the pools
func TestParse(t *testing.T) {
	dir := t.TempDir()
	secret := filepath.Join(dir, "secret")
	write(t, secret, "amqp://u:hunter2@rabbit/\n", 0o600)
	write(t, filepath.Join(dir, "open"), "hunter2", 0o644)
	write(t, filepath.Join(dir, "empty"), "", 0o600)
	write(t, filepath.Join(dir, "bom"), "\ufeffhunter2\n\n", 0o600)
	write(t, filepath.Join(dir, "utf16"), utf16("\ufeffhunter2"), 0o600)
	write(t, filepath.Join(dir, "nul"), "hun\x00ter2", 0o600)
	datadriven.Walk(t, "testdata/parse", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			var environ []string
			for _, arg := range d.CmdArgs {
				environ = append(environ, arg.Key+"="+strings.ReplaceAll(strings.Join(arg.Vals, ","), "DIR", dir))
			}
			f, err := config.ParseBare(strings.NewReader(strings.ReplaceAll(d.Input, "DIR", dir)), "magne.yaml", environ)
			out := report(f, err)
			if d.Cmd == "show" {
				out += show(f)
			}
			if strings.Contains(out, "hunter2") {
				t.Errorf("%s: the secret is shown:\n%s", d.Pos, out)
			}
			return strings.ReplaceAll(out, dir, "DIR")
		})
	})
}

// If one cannot be read, the error names the line. Secrets and variables lose only their line ending.
func TestFilesFromOtherEditorsAreRead(t *testing.T) {
	const head = "version: 1\nbroker: {url: \"amqp://localhost/\", auth: {password: \"${PW:-file:secret}\"}}\n"
	const pools = "pools: {p: {workers: \"${W:-1}\", tasks: {t: {builtin: echo}}}}\n"
	t.Chdir(t.TempDir())
	for name, c := range map[string]struct {
		text, secret string
		environ      []string
		want         string // in place of ok
	}{
		"UTF-8 with a mark":          {text: "\ufeff" + head + pools, secret: "\ufeffhunter2\r\n\n"},
		"UTF-16":                     {text: utf16("\ufeff" + head + pools), secret: utf16("\ufeffhunter2\r\n")},
		"lines of Windows":           {text: strings.ReplaceAll(head+pools, "\n", "\r\n"), environ: []string{"PW=hunter2\n", "W=2\r"}},
		"a variable of its own key":  {text: head + pools, environ: []string{"MAGNE_BROKER_AUTH_PASSWORD=hunter2\r\n", "PW=x"}},
		"YAML 1.2":                   {text: "%YAML 1.2\n---\n" + head + pools, secret: "hunter2"},
		"JSON of PHP":                {text: `{"version": 1, "broker": {"url": "amqp:\/\/localhost\/", "auth": {"password": "hunter2"}}, "pools": {"p": {"queue": "a\\/", "tasks": {"t": {"builtin": "echo"}}}}}`},
		"Latin-1":                    {text: head + "# Z\xfcrich\n" + pools, want: "magne.yaml:3:4: not UTF-8 text: save the file as UTF-8"},
		"Latin-1 at a line's end":    {text: head + "# caf\xe9\n" + pools, want: "magne.yaml:3:6: not UTF-8 text: save the file as UTF-8"},
		"Latin-1 before blank lines": {text: head + "# \xf1\n\n\n" + pools, want: "magne.yaml:3:3: not UTF-8 text: save the file as UTF-8"},
		"Latin-1 and CR":             {text: "version: 1\r\r# caf\xe9\r", want: "magne.yaml:3:6: not UTF-8 text: save the file as UTF-8"},
		"a no-break space":           {text: "version: 1\nshutdown:\u00a05s\n\n" + pools, want: "magne.yaml:2: not valid YAML: a no-break space, as copied from a web page: replace it with a normal space"},
		"a tab and CR":               {text: "version: 1\rpools:\r\tp: 1\r", want: "magne.yaml:3: not valid YAML: a tab at the beginning of the line: indent with spaces"},
		"UTF-16 without a mark":      {text: utf16(head + pools), want: "magne.yaml:1:2: not UTF-8 text: save the file as UTF-8"},
		"a control character":        {text: head + "# \x01\n" + pools, want: "magne.yaml:3: not valid YAML: control characters are not allowed"},
		"many values":                {text: head + pools + "x-list: &x [" + strings.Repeat("1,", 200_000) + "]\n", secret: "hunter2"},
		"a secret with spaces":       {text: head + pools, secret: "hunter2 ", want: "ok\nwarning: magne.yaml:2:43: broker.auth.password: the secret begins or ends with a space, which is treated as part of it: remove the space if it is unintended"},
	} {
		t.Run(name, func(t *testing.T) {
			write(t, "secret", c.secret, 0o600)
			f, err := config.ParseBare(strings.NewReader(c.text), "magne.yaml", c.environ)
			if got, want := strings.TrimSpace(report(f, err)), stdcmp.Or(c.want, "ok"); got != want {
				t.Fatalf("got  %s\nwant %s", got, want)
			}
			if got := strings.TrimSpace(f.Broker.Auth.Password.Reveal()); err == nil && got != "hunter2" {
				t.Errorf("password: got %q", got)
			}
		})
	}
}

// utf16 is the text as Windows saves it, as far as it has no surrogates.
func utf16(text string) string {
	var b []byte
	for _, r := range text {
		b = append(b, byte(r), byte(r>>8))
	}
	return string(b)
}

// report is what check would say.
func report(f *config.File, err error) string {
	var b strings.Builder
	if _, optErr := f.Options(nil, nil); optErr != nil {
		err = optErr
	}
	if err != nil {
		fmt.Fprintln(&b, err)
		return b.String()
	}
	fmt.Fprintln(&b, "ok")
	for _, w := range f.Warnings() {
		fmt.Fprintln(&b, "warning:", w)
	}
	return b.String()
}

func show(f *config.File) string {
	var b strings.Builder
	fmt.Fprintf(&b, "broker %s %v, shutdown %v, socket %q\n", f.Broker.Address(), f.Broker.URL, f.Shutdown, f.Control.Socket)
	for _, p := range f.Pools {
		fmt.Fprintf(&b, "%s: queue=%s codec=%s mode=%s workers=%d slots=%d high=%d low=%d timeout=%v max_body=%d\n",
			p.Name, p.Queue, p.Codec, p.Mode, p.MaxWorkers(), p.PerWorker(), p.Watermarks.High, p.Watermarks.Low, p.Timeout.Hard, p.MaxBody)
		if o := p.Process; o != nil {
			fmt.Fprintf(&b, "  process %q inherits %q, at least %d, shutdown %v, kill after %v, scope %s, transport %q, secrets %v\n",
				o.Command, o.EnvInherit, p.MinWorkers(), p.Shutdown, p.Timeout.KillAfter, o.KillScope, o.Transport, o.Secrets)
		}
		for _, name := range p.TaskNames() {
			task := p.Tasks[name]
			if task.HTTP == nil {
				fmt.Fprintf(&b, "  %s: builtin %s\n", name, task.Builtin)
				continue
			}
			fmt.Fprintf(&b, "  %s: http %s %v %v\n", name, task.HTTP.Method, task.HTTP.URL, task.HTTP.Headers)
		}
	}
	return b.String()
}

func write(t *testing.T, path, text string, mode os.FileMode) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), mode); err != nil {
		t.Fatal(err)
	}
}

// good returns the files of testdata/good by name.
func good(t *testing.T) map[string][]byte {
	t.Helper()
	paths, err := filepath.Glob("testdata/good/*.yaml")
	if err != nil || len(paths) == 0 {
		t.Fatal("no files:", err)
	}
	dir := t.TempDir()
	selfSigned(t, filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"))
	files := map[string][]byte{"Example": config.Example()}
	for _, p := range paths {
		b, err := os.ReadFile(p)
		if err != nil {
			t.Fatal(err)
		}
		files[filepath.Base(p)] = bytes.ReplaceAll(b, []byte("DIR"), []byte(dir))
	}
	return files
}

// goodEnviron is what everything.yaml needs.
func goodEnviron() []string { return []string{"HOME=/home/app", "DATABASE=hunter2", "PATH=/bin"} }

func everything(t *testing.T) *config.File {
	t.Helper()
	f, err := config.ParseAsRoot(bytes.NewReader(good(t)["everything.yaml"]), "everything.yaml", goodEnviron())
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestGoodFilesHaveNeitherErrorsNorWarnings(t *testing.T) {
	for name, text := range good(t) {
		f, err := config.ParseAsRoot(strings.NewReader(string(text)), name, goodEnviron())
		if err != nil {
			t.Errorf("%v", err)
			continue
		}
		for _, w := range f.Warnings() {
			if name != "everything.yaml" || !strings.Contains(w.Error(), "with temporary") { // that file tests the value
				t.Errorf("warning: %v", w)
			}
		}
		if _, err := f.Options(nil, nil); err != nil {
			t.Errorf("%s: Options: %v", name, err)
		}
	}
}

func TestEveryKeyReachesTheFile(t *testing.T) {
	got := everything(t)
	want := &config.File{
		Version: 1,
		Broker: config.Broker{
			URL: "amqps://user:p%40ss@rabbit.example:5671/%2Fprod", URLs: []config.Secret{"amqps://user:p%40ss@rabbit2.example:5671/%2Fprod"}, AckTimeout: 45 * time.Minute,
			Management: "https://rabbit.example:15671/", Heartbeat: 20 * time.Second,
			TLS:  config.TLS{ServerName: "rabbit", MinVersion: "1.2"},
			Auth: config.Auth{Mechanism: "plain", User: "jane", Password: "a:b@c"}, RequireTLS: true, PublishWindow: 77,
			Spool: config.Spool{Dir: got.Broker.Spool.Dir, MaxBytes: 1 << 20},
			Embedded: config.Embedded{
				Listen: "0.0.0.0:5673", Dir: "/var/lib/magne", Fsync: 5 * time.Millisecond, ConsumerTimeout: time.Hour, Heartbeat: 30 * time.Second,
				BodyMemory: 1 << 30, Users: map[string]config.Secret{"Alice.B": "$2b$10$abcdefghijklmnopqrstuuABCDEFGHIJKLMNOPQRSTUVWXYZ01234"},
				TLS: config.Certificate{CertFile: "cert.pem", KeyFile: "key.pem"},
				Limits: config.EmbeddedLimits{
					Connections: 1, Channels: 2, Consumers: 3, Queues: 4, Frame: 5 << 10, Message: 6 << 20, Transient: 7 << 20, Buffer: 8 << 10,
				},
			},
			Reconnect: config.Backoff{Initial: 200 * time.Millisecond, Factor: 3, Max: time.Minute, Jitter: 0.25, ResetAfter: 20 * time.Second},
		},
		Control: config.Control{
			Socket: "/run/magne/a.sock", Listen: "10.0.0.1:9671", Token: "0123456789abcdef", TLS: got.Control.TLS,
			ReadToken: "fedcba9876543210", StuckAfter: 5 * time.Minute, ProbeInterval: 5 * time.Minute,
			Web: &config.Web{Enabled: new(true), Listen: "10.0.0.1:9672", URL: "https://example.com/jobs/", Hosts: []string{"queues.example"}},
		},
		Metrics: config.Metrics{Listen: ":9670"}, Shutdown: 2 * time.Minute, Processes: 3, Tracing: true,
		Outboxes:  map[string]config.Outbox{"shop": {URL: "postgres://shop:hunter2@db/shop", SendTo: []string{"billing.*"}}},
		Throttles: map[string]actors.Throttle{"api": {Rate: 0.5, Burst: 5, Running: 2, Per: "header:tenant"}},
		Pools: []config.Pool{{
			Name: "Mail.Out", Queue: "mail", Codec: "json", Declare: "passive", Mode: "thread", Workers: 4, Slots: 1,
			Arguments: map[string]any{"x-max-length": int64(1000), "x-overflow": "drop-head", "x-single-active-consumer": true},
			Durable:   new(bool), Exchange: &config.Exchange{Name: "tasks", Type: "topic", Key: "mail.#"}, Priorities: 5, Throttle: "api", Fair: config.Fair{By: "header:tenant"},
			Watermarks: config.Watermarks{High: 40, Low: 10}, Timeout: config.Timeout{Hard: 90 * time.Second}, AbandonAfter: time.Second, MaxBody: 2_000_000, DeliveryLimit: 7,
			Retry:     everyRetry(),
			Intensity: 7, Period: 30 * time.Second, OnPanic: "crash", Dedup: "off", SendTo: []string{"mail", "billing.*"}, OnExhausted: "escalate", Restart: "temporary", Shutdown: supervisor.BrutalKill,
			Tasks: map[string]config.Task{
				"send.Mail": {Builtin: "sleep"},
				"Notify": {HTTP: &config.HTTP{
					URL: "https://hooks.example/{task}?id={id}", Method: "PUT",
					Headers: map[string]config.Secret{"X-Token": "abc", "x-other": "d e f"},
				}},
			},
		}, processPool(), oneshotPool()},
	}
	want.Store = config.Store{Keep: 24 * time.Hour, KeepFailed: 30 * 24 * time.Hour, Lease: 15 * time.Second}
	want.Fleet = config.Fleet{Name: "web-1", Operators: []string{"ops"}}
	want.Schedules = map[string]config.Schedule{
		"nightly": {
			Cron: "30 2 * * *", Timezone: "Europe/Berlin", Task: "send.Mail", Queue: "mail", Missed: "skip", Jitter: 30 * time.Second,
			Args: `["daily",12345678901234567890,"2027-01-01",null]`, Kwargs: `{"To":{"all":true}}`,
		},
		"sweep": {Every: 15 * time.Minute, Task: "sweep", Queue: "elsewhere", Missed: "once", Expires: 10 * time.Minute, Priority: 3, Headers: `{"shard":7,"tenant":"acme"}`, Enabled: new(false)},
	}
	want.Supervision.Root = config.Supervisor{Strategy: "one_for_all", Period: 10 * time.Second}
	want.Supervision.Pools = config.Supervisor{Strategy: "one_for_all", Intensity: 2, Period: 20 * time.Second, Shutdown: "infinity"}
	want.Supervision.Defaults.Restart, want.Supervision.Defaults.Shutdown = "transient", 9*time.Second
	want.Supervision.Defaults.Backoff = config.Backoff{Initial: 50 * time.Millisecond, Factor: 1.5, Max: 10 * time.Second, Jitter: 0.1, ResetAfter: time.Minute}
	if diff := cmp.Diff(want, got, cmpopts.IgnoreUnexported(config.File{}), cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	if dir := got.Broker.Spool.Dir; filepath.Base(dir) != "spool" {
		t.Errorf("broker.spool.dir: %s", dir)
	}
	if c := got.Control.TLS; filepath.Base(c.CertFile) != "cert.pem" || filepath.Base(c.KeyFile) != "key.pem" {
		t.Errorf("control.tls: %+v", c)
	}
}

// processPool and oneshotPool are those of everything.yaml.
func processPool() config.Pool {
	return config.Pool{
		Name: "resize", Queue: "RESIZE", Codec: "magne", Declare: "create", Mode: "process",
		Watermarks: config.Watermarks{High: 32, Low: 31},
		Timeout:    config.Timeout{Soft: 5 * time.Second, Hard: 6 * time.Second, KillAfter: time.Second, DumpSignal: "ABRT"},
		MaxBody:    1 << 20, Retry: usualRetry(), Intensity: 5, Period: time.Minute, Dedup: "process", OnExhausted: "retry", Restart: "transient", Shutdown: 9 * time.Second,
		Process: &config.Process{
			Command: []string{"python3", "-u", "worker.py", "5"}, CWD: "/srv/app",
			Env: map[string]string{"PYTHONUNBUFFERED": "1", "Empty": ""}, EnvInherit: []string{"HOME", "NOT_SET"},
			Secrets: map[string]config.ProcessSecret{"DB_PASSWORD": {Env: "DATABASE", Value: "hunter2"}},
			User:    "app", Group: "1000", Nice: -5, OOMScoreAdj: 500,
			Rlimits: map[string]uint64{"nofile": 1024, "core": math.MaxUint64, "as": 2 << 30},
			Cgroup:  config.Cgroup{MemoryMax: 512 << 20, PIDsMax: 64, CPUMax: 1.5}, KillScope: "cgroup", Transport: "stdio",
		},
		MaxLost: 4, Logs: config.Logs{MaxLine: 1 << 10, Rate: 0.5, Burst: 10, Parse: "text", Tail: 5},
		Size:        &config.Size{Min: 2, Max: 8, Spare: 1, Mode: "dynamic", IdleTTL: 30 * time.Second, ScaleUpAfter: 100 * time.Millisecond, MaxStarting: 2, Share: "resizers", Running: 16},
		Quarantine:  config.Quarantine{Slots: 2},
		Concurrency: 3, Pipeline: 4, StartTimeout: 20 * time.Second, Watchdog: 7 * time.Second,
		Recycle: config.Recycle{MaxTasks: 1000, MaxRSS: 300 << 20, MaxRSSHard: 450 << 20, Lifetime: time.Hour, Jitter: 0.2, Strict: true},
		Reload:  config.Reload{Surge: 1, MaxUnready: 3},
	}
}

func oneshotPool() config.Pool {
	return config.Pool{
		Name: "script", Queue: "script", Codec: "json", Declare: "create", Mode: "oneshot", Workers: 1, Slots: 2,
		Watermarks: config.Watermarks{High: 2, Low: 1}, Timeout: config.Timeout{Hard: 8 * time.Second, KillAfter: 3 * time.Second, DumpSignal: "none"},
		MaxBody: 1 << 20, Retry: usualRetry(), Intensity: 5, Period: time.Minute, Dedup: "process", OnExhausted: "retry", Restart: "transient", Shutdown: supervisor.Infinity,
		Process: &config.Process{
			Command: []string{"./script.sh"}, Env: map[string]string{}, EnvInherit: []string{"PATH", "LANG", "TZ"},
			Secrets: map[string]config.ProcessSecret{}, Rlimits: map[string]uint64{}, KillScope: "auto",
		},
		MaxLost: 3, Logs: config.Logs{MaxLine: 16 << 10, Rate: 500, Burst: 1000, Parse: "auto", Tail: 64},
	}
}

func usualRetry() config.Retry {
	return config.Retry{
		MaxAttempts: 5, Backoff: config.Backoff{Initial: time.Second, Factor: 2, Max: 30 * time.Second, Jitter: 0.5},
		Delay: "auto", Hold: 2 * time.Second, MaxSnoozes: 100, RetryOn: []string{"*"}, DiscardOn: []string{},
	}
}

func TestLoadOfNoFile(t *testing.T) {
	f, err := config.Load(filepath.Join(t.TempDir(), "none.yaml"))
	if f != nil || !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("Load: %v, %v", f, err)
	}
}

func everyRetry() config.Retry {
	r := config.Retry{
		MaxAttempts: 3, Backoff: config.Backoff{Initial: 2 * time.Second, Factor: 4, Max: time.Minute},
		Delay: "durable", Hold: 500 * time.Millisecond, RetryOn: []string{"timeout", "http_5*"}, DiscardOn: []string{"ValueError"}, MaxSnoozes: 7,
	}
	notify := r
	notify.MaxAttempts, notify.Jitter, notify.Delay, notify.RetryOn = 9, 0.25, "memory", []string{"*"}
	r.Tasks = map[string]config.Retry{"Notify": notify}
	return r
}
