package clienttest_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	magne "github.com/magne-actors/magne-actors"
	goprogram "github.com/magne-actors/magne-actors/instance"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

const (
	ownerUID  = 61011
	secondUID = 61012
	admitLine = "MAGNE_BROKER_EMBEDDED_LOCAL_USERS=[61012]"

	workConsumes = `"msg":"consuming","pool":"work"`
)

const payrollTasks = `
from magne_actors import Jobs, Worker

jobs = Jobs(queue="work")
worker = Worker(jobs=jobs)

@worker.task()
def payroll(name):
    return name.upper()
`

// sharedMachine has the program, the SDKs and a project where every user can read them.
type sharedMachine struct {
	t                    *testing.T
	dir, program, listen string
	project              string // belongs to ownerUID
	env                  []string
}

func newSharedMachine(t *testing.T) *sharedMachine {
	t.Helper()
	needModule(t, "pika")
	if os.Geteuid() != 0 {
		t.Skip("not applicable: only root can start a process as another user")
	}
	dir := instance.Setup{}.Write(t).Dir
	m := &sharedMachine{t: t, dir: dir, program: filepath.Join(dir, "magne-actors"), listen: instance.FreeAddress(t), project: filepath.Join(dir, "project")}
	m.env = []string{"PYTHONPATH=" + dir, "PATH=" + filepath.Dir(python) + ":" + os.Getenv("PATH"), "HOME=" + m.project, "MAGNE_BROKER_EMBEDDED_LISTEN=" + m.listen}
	err := errors.Join(os.Remove(filepath.Join(dir, "magne.yaml")), os.Link(instance.Program(t), m.program),
		os.Mkdir(m.project, 0o755), os.Chown(m.project, ownerUID, ownerUID), os.Chmod(dir, 0o755))
	if err != nil {
		t.Fatal(err)
	}
	m.share(testenv.File(t, "sdk/python/magne_actors"))
	m.write("tasks.py", payrollTasks)
	return m
}

// share copies files to where every user can read them.
func (m *sharedMachine) share(paths ...string) {
	m.t.Helper()
	if out, err := exec.Command("sh", append([]string{"-c", `cp -RL "$@" "$0" && chmod -R a+rX "$0"`, m.dir}, paths...)...).CombinedOutput(); err != nil {
		m.t.Fatalf("%v: %s", err, out)
	}
}

func (m *sharedMachine) write(name, text string) {
	m.t.Helper()
	path := filepath.Join(m.project, name)
	if err := errors.Join(os.WriteFile(path, []byte(text), 0o600), os.Chmod(path, 0o644)); err != nil {
		m.t.Fatal(err)
	}
}

// command prepares a command of a user, in the project's directory. The umask hides nothing by itself.
func (m *sharedMachine) command(uid uint32, env []string, args ...string) *exec.Cmd {
	cmd := instance.Prepare(m.project, "/bin/sh", append([]string{"-c", `umask 022 && exec "$@"`, "sh"}, args...)...)
	cmd.Env = append(env, m.env...)
	cmd.SysProcAttr.Credential = &syscall.Credential{Uid: uid, Gid: uid}
	return cmd
}

// start starts magne-actors as the owner, and waits until it logs ready.
func (m *sharedMachine) start(ready string, env []string, args ...string) *instance.Process {
	m.t.Helper()
	p := instance.Follow(m.t, m.command(ownerUID, env, append([]string{m.program}, args...)...))
	p.Says("control socket open")
	p.Says(ready)
	return p
}

// run runs a command as a user, checks whether it succeeds, and returns its output.
func (m *sharedMachine) run(uid uint32, succeeds bool, args ...string) string {
	m.t.Helper()
	p := instance.Follow(m.t, m.command(uid, nil, args...))
	code := p.Wait()
	out := p.Stdout.String() + p.Stderr.String()
	if (code == 0) != succeeds {
		m.t.Errorf("%q as uid %d: got exit status %d, want success: %v\n%s", args, uid, code, succeeds, out)
	}
	return out
}

func (m *sharedMachine) url() string { return "amqp://" + m.listen + "/" }

func (m *sharedMachine) pika() []string {
	return []string{python, "-c", "import pika, sys; pika.BlockingConnection(pika.URLParameters(sys.argv[1])).close()", m.url()}
}

// clients returns a command for each kind of client. They name no user or password.
func (m *sharedMachine) clients() [][]string {
	needModule(m.t, "celery")
	m.share(testenv.File(m.t, "sdk/node"), amqplib(m.t))
	return [][]string{
		{python, "-c", `import tasks; tasks.jobs.call("payroll", "ann")`},
		{"node", "-e", `const jobs = new (require('../node').Jobs)({ queue: 'work' })
			jobs.call('payroll', 'ann').finally(() => jobs.close())`},
		m.pika(),
		{python, "-c", `import celery, sys; celery.Celery(broker=sys.argv[1]).send_task("t", queue="other", retry=False)`, m.url()},
		{m.program, "publish", "--url", m.url(), "--queue", "work", "--wait", "payroll", "ann"},
		{m.program, "queue", "peek", "--url", m.url(), "work"},
	}
}

func TestASecondUserCanReadSendAndChangeNothing(t *testing.T) {
	t.Parallel()
	m := newSharedMachine(t)
	clients := m.clients()
	web := instance.FreeAddress(t)
	p := m.start(workConsumes, []string{"MAGNE_CONTROL_WEB_LISTEN=" + web}, "run", "tasks:worker", "--workers", "1")
	for _, client := range clients {
		m.run(ownerUID, true, client...)
		instance.Contains(t, m.run(secondUID, false, client...), admitLine)
	}
	m.run(0, true, m.pika()...)
	instance.Contains(t, m.run(secondUID, false, clients[len(clients)-1]...), "or with sudo")

	socket := regexp.MustCompile(`control socket open.*?"socket":"(.*?)"`).FindStringSubmatch(p.Stderr.String())[1]
	m.run(ownerUID, true, m.program, "resume", "--socket", socket, "work")
	instance.Contains(t, m.run(secondUID, false, m.program, "pause", "--socket", socket, "work"), "permission denied")

	// Root lists the files, so that a directory that only hides their names does not pass.
	files := strings.Fields(m.run(0, true, "find", ".", "!", "-type", "d", "!", "-name", "*.py*"))
	instance.Contains(t, strings.Join(files, " "), "magne-data/jobs.db", "magne-data/journal")
	const accessible = `for file; do if [ -r "$file" ] || [ -w "$file" ] || [ -w "${file%/*}" ]; then echo "$file"; fi; done`
	if got := m.run(secondUID, true, append([]string{"sh", "-c", accessible, "sh"}, files...)...); got != "" {
		t.Errorf("got access to these files, want none:\n%s", got)
	}

	const get = "import http.client, sys; c = http.client.HTTPConnection(sys.argv[1]); c.request('GET', '/ui/jobs'); r = c.getresponse(); print(r.status, r.read())"
	if got := m.run(secondUID, true, python, "-c", get, web); !strings.HasPrefix(got, "401 ") || strings.Contains(got, "payroll") {
		t.Errorf("the web UI: got %s, want 401 and no task", got)
	}
	p.Stop()

	p = m.start(workConsumes, []string{"MAGNE_CONTROL_WEB_LISTEN=" + web, admitLine}, "run", "tasks:worker", "--workers", "1")
	for _, client := range clients {
		m.run(secondUID, true, client...)
	}
	instance.Contains(t, m.run(secondUID+1, false, m.pika()...), "To admit uid 61013,")
	p.Stop()
}

func TestLocalUsersWithReplicasAndInASeparateBroker(t *testing.T) {
	t.Parallel()
	m := newSharedMachine(t)
	m.write("magne.yaml", "version: 1\nprocesses: 2\nbroker: {embedded: {local_users: [61012]}}\npools: {work: {tasks: {payroll: {builtin: echo}}}}")
	for ready, args := range map[string][]string{`"msg":"consuming"`: {"run"}, "broker listening": {"broker", "-c", "magne.yaml"}} {
		p := m.start(ready, nil, args...)
		m.run(secondUID, true, m.pika()...)
		instance.Contains(t, m.run(secondUID+1, false, m.pika()...), "To admit uid 61013,")
		p.Stop()
	}
}

func TestLocalUsersOfAGoProgram(t *testing.T) {
	m := newSharedMachine(t)
	t.Setenv("MAGNE_STATE_DIR", t.TempDir())
	t.Setenv("MAGNE_BROKER_EMBEDDED_LISTEN", m.listen)
	t.Setenv("MAGNE_BROKER_EMBEDDED_LOCAL_USERS", "[61012]")
	payroll := magne.Func[string, string]{Name: "payroll"}.Do(func(_ context.Context, name string) (string, error) { return name, nil })
	program, err := goprogram.Start(t.Context(), magne.Options{NoWebServer: true}, payroll)
	if err != nil {
		t.Fatal(err)
	}
	defer program.Stop(context.Background())
	m.run(secondUID, true, m.program, "publish", "--url", m.url(), "--queue", "payroll", "--wait", "payroll", "ann")
	instance.Contains(t, m.run(secondUID+1, false, m.pika()...), "To admit uid 61013,")
}

func TestTasksUnderProcessUserSendOnceTheirUserIsAdmitted(t *testing.T) {
	t.Parallel()
	m := newSharedMachine(t)
	m.write("tasks.py", payrollTasks+`
@worker.task()
def forward():
    try:
        return "sent " + jobs.send(payroll, "ann")
    except Exception as error:
        return str(error)
`)
	for _, c := range []struct {
		localUsers, want string
		warns            bool
	}{{"[]", "MAGNE_BROKER_EMBEDDED_LOCAL_USERS=[65534]", true}, {"[nobody]", "sent ", false}} {
		m.write("magne.yaml", fmt.Sprintf("version: 1\nbroker: {embedded: {local_users: %s}}\n"+
			"pools: {work: {program: 'tasks:worker', workers: 1, process: {user: nobody, env: {PYTHONPATH: %s}}}}", c.localUsers, m.dir))
		if got := m.run(0, true, m.program, "check"); strings.Contains(got, "broker.embedded.local_users") != c.warns {
			t.Errorf("check with local_users %s: got %s, want a warning: %v", c.localUsers, got, c.warns)
		}
		p := instance.Follow(t, m.command(0, nil, m.program, "run"))
		p.Says(workConsumes)
		instance.Contains(t, m.run(0, true, m.program, "publish", "--url", m.url(), "--queue", "work", "--wait", "forward"), c.want)
		p.Stop()
	}
}

// A user namespace shows every user that it does not map as 65534, which is also this broker's own uid.
func TestTheOverflowUIDOfAUserNamespaceNeedsAPassword(t *testing.T) {
	t.Parallel()
	m := newSharedMachine(t)
	start := func(env ...string) *instance.Process {
		cmd := m.command(65534, env, m.program, "broker", "--dir", "data")
		ids := []syscall.SysProcIDMap{{ContainerID: 65534, HostID: ownerUID, Size: 1}}
		cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = ids
		cmd.SysProcAttr.GidMappings = ids
		p := instance.Follow(t, cmd)
		p.Says("control socket open")
		return p
	}
	p := start()
	instance.Contains(t, m.run(secondUID, false, m.pika()...), "outside this user namespace", "Start magne-actors with MAGNE_BROKER_EMBEDDED_PASSWORD")
	p.Stop()
	p = start("MAGNE_BROKER_EMBEDDED_PASSWORD=secret")
	m.run(secondUID, true, m.program, "queue", "declare", "--url", "amqp://magne:secret@"+m.listen+"/", "work")
	p.Stop()
}
