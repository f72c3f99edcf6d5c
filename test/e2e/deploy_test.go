package e2e_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// deployment is a project whose directory is a link to one of its releases.
type deployment struct {
	*project
	root string
}

func newDeployment(t *testing.T, env ...string) *deployment {
	t.Parallel()
	p := newProject(t, sourceProgram{file: "unused"}, append(env, pathWithPika(t))...)
	d := &deployment{p, p.Dir}
	p.Dir = filepath.Join(d.root, "current")
	p.env = append(p.env, "SHARED="+d.root)
	d.release("1")
	return d
}

// withoutLink makes the commands run in the first release, where they may keep their data.
func (d *deployment) withoutLink() *deployment {
	d.Dir = filepath.Join(d.root, "releases/1")
	d.env = append(d.env, "PWD="+d.Dir)
	return d
}

// pathWithPika returns a PATH whose python3 can send jobs.
func pathWithPika(t *testing.T) string {
	needPika(t)
	return "PATH=" + filepath.Dir(python) + ":" + os.Getenv("PATH") + ":/usr/sbin"
}

func (d *deployment) check(errs ...error) {
	d.t.Helper()
	for _, err := range errs {
		if err != nil {
			d.t.Fatal(err)
		}
	}
}

func (d *deployment) release(name string) {
	dir := filepath.Join(d.root, "releases", name)
	d.check(os.CopyFS(dir, os.DirFS(testenv.File(d.t, "test/e2e/testdata/deploy"))), os.Symlink(dir, d.Dir+".new"), os.Rename(d.Dir+".new", d.Dir))
}

func (d *deployment) create(name string) {
	d.check(os.WriteFile(filepath.Join(d.root, name), nil, 0o600))
}
func (d *deployment) remove(name string) { d.check(os.RemoveAll(filepath.Join(d.root, name))) }

func (d *deployment) lines(file string) []string {
	text, _ := os.ReadFile(filepath.Join(d.root, file)) // it may not exist yet
	return slices.Sorted(strings.FieldsSeq(string(text)))
}

func (d *deployment) hasRun(want ...string) {
	d.t.Helper()
	slices.Sort(want)
	testenv.Eventually(d.t, "each job has run once", func() (bool, any) { return slices.Equal(d.lines("ran"), want), d.lines("ran") })
}

// isServed waits until the application has sent further jobs and has got their status.
func (d *deployment) isServed(app *instance.Process) {
	d.t.Helper()
	before := len(d.lines("sent"))
	testenv.Eventually(d.t, "the application is served", func() (bool, any) {
		app.Running()
		return len(d.lines("sent")) > before+3, app.Stderr.Tail()
	})
}

func (p *project) program(name string, args ...string) *exec.Cmd {
	cmd := instance.Prepare(p.Dir, name, args...)
	cmd.Env = append(cmd.Env, p.env...)
	return cmd
}

// shows repeats a command until its output has the text, and returns that output.
func (p *project) shows(text string, args ...string) (output string) {
	p.t.Helper()
	testenv.Eventually(p.t, text, func() (bool, any) {
		r := instance.CommandIn(p.t, p.Dir, p.env, nil, args...)
		output = strings.Join(strings.Fields(r.Stdout+r.Stderr), " ")
		return strings.Contains(output, text), output
	})
	return output
}

func (p *project) hasNoWarning() {
	p.t.Helper()
	testenv.Eventually(p.t, "no warning", func() (bool, any) {
		r := instance.CommandIn(p.t, p.Dir, p.env, nil, "status", "--strict")
		return r.Code == 0, r.Stdout + r.Stderr
	})
}

// The import lasts until the application has been served during it. IMPORT_SECONDS makes it longer.
func TestThreeDeploymentsFailNoRequestAndRepeatNoJob(t *testing.T) {
	d := newDeployment(t)
	d.env = append(d.env, "MAGNE_STATE_DIR="+filepath.Join(d.root, "state"))
	d.run("tasks:worker")
	app := instance.Follow(t, d.program(python, "tasks.py"))
	d.command(0, "publish", "--id", "order", "order", "order")
	d.command(0, "publish", "--id", "early", "new")
	d.shows(`wait for the task "new"`, "status")
	instance.Contains(t, d.command(4, "publish", "--wait", "new"), "is a dead letter")

	d.release("2")
	d.isServed(app)
	d.command(0, "worker", "restart")
	d.remove("releases/1")
	instance.Contains(t, d.command(0, "publish", "--wait", "record", "in-2"), `"2"`)
	instance.Contains(t, d.command(0, "job", "wait", "early"), "deployed")

	d.release("3") // the instance's own directory no longer exists
	d.command(0, "worker", "restart")
	instance.Contains(t, d.command(0, "publish", "--wait", "record", "in-3"), `"3"`)

	d.create("long-job")
	d.command(0, "publish", "long", "long")
	d.Says("began long")
	d.release("4")
	d.Signal(syscall.SIGTERM)
	d.Says("draining")
	d.isServed(app)
	d.remove("long-job")
	if code := d.Wait(); code != 0 {
		t.Fatalf("got exit status %d", code)
	}
	d.create("slow-import")
	d.Process = instance.Spawn(t, d.Dir, d.env, nil, "run", "tasks:worker")
	d.Says("importing 4")
	d.isServed(app)
	d.remove("slow-import")
	d.Says(`"msg":"consuming","pool":"work"`)
	d.Says("control socket open")
	instance.Contains(t, d.command(0, "publish", "--wait", "record", "in-4"), `"4"`)
	d.command(0, "job", "signal", "order", "approved", `"yes"`)
	instance.Contains(t, d.command(0, "job", "wait", "order"), "yes")

	d.create("enough")
	if app.Wait() != 0 {
		t.Fatal(app.Stderr.Tail())
	}
	d.hasRun(append(d.lines("sent"), "charge-order", "in-2", "in-3", "in-4", "long", "after-long")...)
	d.hasNoWarning()
	d.Stop()
}

func TestAJobWaitsForItsTaskOnlyForALimitedTime(t *testing.T) {
	d := newDeployment(t, "MAGNE_POOLS_WORK_UNKNOWN_TASK_WAIT=1s").withoutLink()
	d.run("tasks:worker")
	d.command(0, "publish", "recrod")
	d.Says(`the nearest is \"record\"`)
	d.shows("reason unknown_task", "dlq", "show", "work")
	d.Stop()
}

// leaveJobs stops the instance with jobs in every unfinished state, and returns the list of delayed jobs.
func (d *deployment) leaveJobs() (delayed string) {
	for _, id := range []string{"late", "early", "unwanted"} {
		d.command(0, "publish", "--id", id, "order", id)
		d.shows("approved", "job", "status", id)
	}
	d.command(0, "publish", "--wait", "limited", "first")
	d.command(0, "publish", "--id", "second", "limited", "second")
	d.shows("waiting", "job", "status", "second")
	d.command(4, "publish", "--wait", "--id", "dead", "fragile")
	d.command(0, "publish", "--in", "30d", "--id", "reminder", "record", "reminder")
	d.shows("yearly", "schedule", "list")
	d.command(0, "schedule", "pause", "yearly", "--reason", "stock-taking")
	d.command(0, "pause", "work")
	d.command(0, "publish", "record", "queued")
	d.command(0, "publish", "--id", "cancelled", "record", "cancelled")
	d.command(0, "job", "cancel", "cancelled")
	delayed = d.dueTime()
	d.Stop()
	instance.Contains(d.t, d.command(3, "status"), leftJobs)
	return delayed
}

const leftJobs = "2 queued jobs, 1 delayed job, 3 suspended jobs, 1 job waiting for a limit, 1 dead letter"

func (d *deployment) dueTime() string {
	due := regexp.MustCompile(`"due": ?"[^"]+"`).FindString(d.command(0, "delayed", "list", "--id", "reminder", "-o", "json"))
	if due == "" {
		d.t.Fatal("the reminder is not delayed")
	}
	return due
}

// migrate starts the new instance, follows the advice of status, and checks that every job continues.
func (d *deployment) migrate(due string) {
	d.env = append(d.env, "REPAIRED=1", "LIMIT=100/s")
	d.run("tasks:worker")
	dir := regexp.MustCompile("magne-actors migrate ([^`]+)").FindStringSubmatch(d.shows(leftJobs, "status"))[1]
	d.shows("yearly", "schedule", "list")
	d.command(0, "job", "signal", "early", "approved", `"before"`)
	d.command(0, "job", "cancel", "unwanted")
	instance.Contains(d.t, d.command(0, "migrate", dir), "moved 2 queued jobs, 1 delayed job, 2 suspended jobs, 1 job waiting for a limit, 1 dead letter")
	instance.Contains(d.t, d.command(0, "migrate", dir), "moved no jobs and 0 records")
	instance.Contains(d.t, d.command(0, "schedule", "list"), "paused", "stock-taking")
	d.command(0, "schedule", "resume", "yearly")

	if got := d.dueTime(); got != due {
		d.t.Errorf("got %s, want %s", got, due)
	}
	d.command(0, "delayed", "reschedule", "reminder", "--in", "1s")
	d.command(0, "job", "signal", "late", "approved", `"after"`)
	instance.Contains(d.t, d.command(0, "job", "wait", "early"), "before")
	instance.Contains(d.t, d.command(0, "job", "wait", "late"), "after")
	instance.Contains(d.t, d.command(0, "job", "status", "unwanted"), "cancelled")
	d.command(0, "dlq", "replay", "work", "--id", "dead")
	d.shows("repaired", "job", "status", "dead")
	d.hasRun("charge-late", "charge-early", "charge-unwanted", "first", "second", "queued", "reminder")
	d.hasNoWarning()
	d.Stop()
}

func TestAProjectMovesToRabbitMQAndPostgreSQLWithAllItsJobs(t *testing.T) {
	d := newDeployment(t)
	_, broker := testenv.SharedNode(t).VirtualHost(t)
	d.env = append(d.env, "MAGNE_STATE_DIR="+filepath.Join(d.root, "state"))
	d.run("tasks:worker")
	instance.Contains(t, d.command(2, "migrate", filepath.Join(d.root, "state/magne-data")), "the instance is using")
	due := d.leaveJobs()
	d.env = append(d.env, "MAGNE_BROKER_URL="+broker, "MAGNE_STORE_URL="+testenv.Postgres(t))
	d.migrate(due)
}

func TestJobsInAnOldReleaseAreReportedAndMoved(t *testing.T) {
	d := newDeployment(t)
	d.env = append(d.env, "PWD="+d.Dir)
	instance.Contains(t, d.command(2, "run", "tasks:worker"), "stay behind when", "set MAGNE_STATE_DIR")
	instance.Contains(t, d.command(2, "broker"), "stay behind when")
	if _, err := os.Stat(filepath.Join(d.Dir, "magne-data")); err == nil {
		t.Error("the refused start has created magne-data")
	}
	link := d.Dir
	d.withoutLink().run("tasks:worker")
	due := d.leaveJobs()
	d.Dir = link
	d.env = append(d.env, "PWD="+link, "MAGNE_STATE_DIR="+filepath.Join(d.root, "state"))
	d.release("2")
	d.migrate(due)
}

func TestJobsOfARenamedQueueAreReported(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "python3")
	p := newProject(t, sourceProgram{file: "tasks.py", text: pythonProgram + strings.Replace(pythonAddition, `"mail"`, `os.environ["QUEUE"]`, 1)}, "QUEUE=mail")
	p.run("tasks:worker")
	p.command(0, "pause", "mail")
	p.command(0, "publish", "-n", "8", "mail")
	p.command(0, "publish", "--in", "1h", "mail")
	p.command(0, "queue", "declare", "foreign")
	p.command(0, "publish", "--url", "amqp://"+p.Listen, "--queue", "foreign", "mail")
	p.Stop()
	p.env = append(p.env, "QUEUE=email")
	p.run("tasks:worker")
	p.command(0, "pause", "email")
	p.command(0, "publish", "mail")
	status := p.shows("The queue mail has 8 queued jobs, 1 delayed job", "status")
	if n := strings.Count(status, "no pool consumes"); n != 1 {
		t.Errorf("a paused pool or another program's queue is reported too: %s", status)
	}
	p.Stop()
}

func TestANewStoreBesideTheOldQueuesWaitsForTheRecords(t *testing.T) {
	d := newDeployment(t).withoutLink()
	d.run("tasks:worker")
	d.command(0, "publish", "--id", "order", "order", "once")
	d.shows("approved", "job", "status", "order")
	d.command(0, "pause", "work")
	d.command(0, "publish", "--id", "cancelled", "record", "cancelled")
	d.command(0, "job", "cancel", "cancelled")
	d.command(0, "job", "signal", "order", "approved", `"yes"`)
	d.shows(`"ready": 2`, "queue", "show", "work", "-o", "json")
	d.Stop()
	d.env = append(d.env, "MAGNE_STORE_URL=sqlite:new.db")
	d.Process = instance.Spawn(t, d.Dir, d.env, nil, "run", "tasks:worker")
	d.shows("the job store has changed", "status")
	d.command(0, "migrate", "magne-data")
	instance.Contains(t, d.command(0, "job", "wait", "order"), "yes")
	d.hasRun("charge-once")
	d.Stop()
}

func TestMigrateKeepsAUsedQuota(t *testing.T) {
	d := newDeployment(t, "LIMIT=2/d").withoutLink()
	_, broker := testenv.SharedNode(t).VirtualHost(t)
	d.run("tasks:worker")
	d.command(0, "publish", "--wait", "limited", "first")
	d.command(0, "publish", "--id", "second", "limited", "second")
	d.shows("waiting", "job", "status", "second")
	d.Stop()
	d.env = append(d.env, "MAGNE_BROKER_URL="+broker, "MAGNE_STORE_URL="+testenv.Postgres(t))
	d.run("tasks:worker")
	instance.Contains(t, d.command(0, "migrate", "magne-data"), "1 job waiting for a limit")
	d.shows("used up", "status")
	d.hasRun("first")
	d.Stop()
}

func TestMigrateKeepsASuspendedJobWhoseIDWasSentAgain(t *testing.T) {
	d := newDeployment(t)
	for _, dir := range []string{"old", "new"} {
		d.env = append(d.env, "MAGNE_STATE_DIR="+filepath.Join(d.root, dir))
		d.run("tasks:worker")
		d.command(0, "publish", "--id", "order", "order", "same")
		d.shows("approved", "job", "status", "order")
		if dir == "new" {
			instance.Contains(t, d.command(1, "migrate", filepath.Join(d.root, "old/magne-data")), "work: 1 suspended job")
		}
		d.Stop()
	}
}
