package jobstore

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
)

func TestRemediesForTheOwnerAndModeOfTheFile(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("not applicable: only root can give a file to another user")
	}
	const nobody = 65534
	a := defaultSetup().Write(t)
	program := filepath.Join(a.Dir, "magne-actors") // where another user can reach it
	want(t, "link", os.Link(instance.Program(t), program), nil)
	want(t, "chown", os.Chown(a.Dir, nobody, nobody), nil)
	want(t, "chown", os.Chown(a.Config, nobody, nobody), nil)
	start := func(command string) *instance.Process {
		cmd := instance.Prepare(a.Dir, program, command, "-c", a.Config)
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
		return instance.Follow(t, cmd)
	}
	doctorSays := func(text ...string) {
		t.Helper()
		p := start("doctor")
		p.Wait()
		instance.Contains(t, p.Stdout.String(), text...)
	}
	a.Process = start("run")
	a.Healthy()
	a.Stop()
	path := filepath.Join(a.Data(), "jobs.db")

	want(t, "chown", os.Chown(path, 0, 0), nil)
	doctorSays("jobs.db belongs to another user (uid 0)", "Use chown")
	a.Process = start("run")
	want(t, "exit status", a.Wait(), 1)
	instance.Contains(t, a.Stderr.String(), "jobs.db belongs to another user (uid 0)", "Use chown")

	want(t, "chown", os.Chown(path, nobody, nobody), nil)
	want(t, "chmod", os.Chmod(path, 0o400), nil)
	doctorSays("chmod u+w")

	want(t, "chmod", os.Chmod(path, 0o644), nil)
	want(t, "chown", os.Chown(path, 0, 0), nil)
	a.Process = start("run")
	a.Says("control socket open")
	want(t, "publish", instance.Command(t, nil, "publish", "-c", a.Config, "hello").Code, 0)
	awaitWarning(a, "Correct their owner (chown)")
}
