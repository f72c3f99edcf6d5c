package clienttest_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func ownPorts(t *testing.T) []string {
	return []string{"MAGNE_BROKER_EMBEDDED_LISTEN=" + instance.FreeAddress(t), "MAGNE_CONTROL_WEB_LISTEN=" + instance.FreeAddress(t), "MAGNE_WORKERS=1"}
}

func TestNestJS(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	testenv.Program(t, "npm")
	root := t.TempDir()
	for _, dir := range []string{"sdk/node", "sdk/node/worker", "examples/nestjs", "examples/nestjs/src"} {
		copyFiles(t, testenv.File(t, dir), filepath.Join(root, dir))
	}
	dir := filepath.Join(root, "examples/nestjs")
	succeed(t, dir, nil, "npm", "install", "--prefer-offline", "--no-audit", "--no-fund", "--ignore-scripts", "tsx@4.23.16")
	succeed(t, dir, nil, "npm", "run", "build")
	env := ownPorts(t)
	instance.Contains(t, instance.CommandIn(t, dir, env, nil, "check", "src/worker.ts").Want(t, 0).Stderr, "emitDecoratorMetadata")

	p := instance.Spawn(t, dir, env, nil, "run", "dist/worker.js")
	p.Says(`"msg":"consuming","pool":"work"`)
	p.Says("control socket open")
	instance.Contains(t, instance.CommandIn(t, dir, env, nil, "publish", "--wait", "welcome", "ada").Want(t, 0).Stdout, "Welcome, ada")
	succeed(t, dir, env, "node", "dist/send.js")
	p.Stop()
	p.Says("the mail service is closed")
	if strings.Contains(p.Stderr.String(), "emitDecoratorMetadata") {
		t.Error("the compiled program gets the warning too")
	}
}

const djangoSettings = `
import os, urllib.parse
u = urllib.parse.urlsplit(os.environ["DATABASE"])
query = dict(urllib.parse.parse_qsl(u.query))
postgres = {"ENGINE": "django.db.backends.postgresql", "NAME": u.path[1:], "USER": u.username, "PASSWORD": "p@ss/${x}", "HOST": query["host"], "PORT": query["port"]}
SECRET_KEY = "test"
INSTALLED_APPS = ["magne_actors.django", "shop"]
DATABASES = {
    "default": {**postgres, "OPTIONS": {"sslmode": "disable", "server_side_binding": False}},
    "replica": {**postgres, "OPTIONS": {"options": "-c default_transaction_read_only=on"}},
    "archive": {"ENGINE": "django.db.backends.sqlite3", "NAME": "archive.db"},
    "unmigrated": {"ENGINE": "django.db.backends.sqlite3", "NAME": "other.db"},
}
TASKS = {"default": {"BACKEND": "magne_actors.django.backend.Backend", "QUEUES": ["default", "mail"], "OPTIONS": {"outbox": "default", "priorities": 4}}}
`

const djangoSender = `
import django; django.setup()
from django.core.management import call_command
from shop.tasks import say
for alias in "default", "archive":
    call_command("migrate", database=alias)
say.using(queue_name="mail", priority=50).enqueue("through PostgreSQL")
`

func TestDjangoTasksAndTheOutboxNeedNoConfigurationFile(t *testing.T) {
	t.Parallel()
	interpreter := testenv.Conda(t, "python-new", "python3")
	dir := t.TempDir()
	files := fstest.MapFS{
		"settings.py":      {Data: []byte(djangoSettings)},
		"shop/__init__.py": {},
		"shop/tasks.py":    {Data: []byte("from django.tasks import task\n@task\ndef say(text): print('said', text)\n")},
	}
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	env := append(ownPorts(t), "DATABASE="+testenv.Postgres(t), "PYTHONPATH="+testenv.File(t, "sdk/python"), "PATH="+filepath.Dir(interpreter)+":"+os.Getenv("PATH"))
	runIn(t, dir, append([]string{"DJANGO_SETTINGS_MODULE=settings"}, env...), interpreter, "-c", djangoSender)

	p := instance.Spawn(t, dir, env, nil, "run", "--settings", "settings")
	p.Says("said through PostgreSQL")
	p.Says("control socket open")
	tree := instance.CommandIn(t, dir, env, nil, "tree").Stdout
	instance.Contains(t, tree, "outbox:default", "outbox:archive")
	if n := strings.Count(tree, "outbox:"); n != 2 {
		t.Errorf("got %d relays, want 2:\n%s", n, tree)
	}
	p.Stop()
	checkDjangoWithAFile(t, dir, append(env, "DJANGO_SETTINGS_MODULE=settings"))
}

// checkDjangoWithAFile moves the project to a magne.yaml, which must relay the same outboxes.
func checkDjangoWithAFile(t *testing.T, dir string, env []string) {
	t.Helper()
	configure := func(text string) {
		if err := os.WriteFile(filepath.Join(dir, "magne.yaml"), []byte("version: 1\n"+text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	configure("pools: {other: {program: '--settings settings'}}")
	p := instance.Spawn(t, dir, env, nil, "run")
	p.Says("control socket open")
	relays := func(want ...string) {
		t.Helper()
		testenv.Eventually(t, fmt.Sprint("the relays are ", want), func() (bool, any) {
			tree := instance.CommandIn(t, dir, env, nil, "tree").Stdout
			return slices.Equal(slices.Sorted(slices.Values(regexp.MustCompile(`outbox:\w+`).FindAllString(tree, -1))), want), tree
		})
	}
	relays("outbox:archive", "outbox:default")
	testenv.Eventually(t, "the relays work", func() (bool, any) {
		r := instance.CommandIn(t, dir, env, nil, "status", "--strict")
		return r.Code == 0, r.Stdout
	})
	instance.Contains(t, instance.CommandIn(t, dir, env, nil, "reload").Want(t, 0).Stdout, "nothing differs")
	instance.Contains(t, instance.CommandIn(t, dir, env, nil, "publish", "--priority", "5", "any").Want(t, 2).Stderr, "4")
	if regexp.MustCompile(`p(@|%40)ss`).MatchString(p.Stderr.String()) {
		t.Errorf("the log has a password:\n%s", p.Stderr.String())
	}

	configure("pools: {other: {program: '--settings settings'}}\noutboxes: {}")
	instance.CommandIn(t, dir, env, nil, "reload").Want(t, 0)
	relays()
	p.Stop()
}
