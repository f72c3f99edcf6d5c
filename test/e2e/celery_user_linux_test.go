package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
)

const identityApp = `
import os
from celery import Celery, signals

app = Celery("identity")
imported_as = os.getuid()

@app.task(name="identity")
def identity():
    print(f"imported as {imported_as}, runs as {os.getresuid()} {os.getresgid()}, in group 0: {0 in os.getgroups()}")

@signals.worker_ready.connect
def send(**_):
    identity.delay()
`

// TestCeleryAsAnotherUser: with --uid and --gid the application never runs as root, and the instance
// starts although that user cannot write to root's cache and runtime directories.
func TestCeleryAsAnotherUser(t *testing.T) {
	t.Parallel()
	uid, gid := 65534, 1
	if os.Geteuid() != 0 { // other users may only name themselves
		uid, gid = os.Getuid(), os.Getgid()
	}
	dir := instance.Setup{}.Write(t).Dir
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "identity.py"), []byte(identityApp), 0o644); err != nil {
		t.Fatal(err)
	}
	env := []string{"PATH=" + filepath.Dir(python), "XDG_CACHE_HOME=" + dir, "XDG_RUNTIME_DIR=" + dir, "MAGNE_CONTROL_SOCKET="}
	settings := filepath.Join(dir, "broker.yaml")
	if err := os.WriteFile(settings, fmt.Appendf(nil, "version: 1\nbroker: {embedded: {local_users: [%d]}}", uid), 0o600); err != nil {
		t.Fatal(err)
	}
	p := instance.Spawn(t, dir, env, nil, "celery", "-A", "identity", "-b", instance.StartBroker(t, "-c", settings).URL, "worker", "-c", "1",
		"--uid", strconv.Itoa(uid), "--gid", strconv.Itoa(gid))
	p.Says(fmt.Sprintf("imported as %d, runs as (%[1]d, %[1]d, %[1]d) (%[2]d, %[2]d, %[2]d), in group 0: False", uid, gid))
	p.Stop()
}
