package config_test

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/config"
)

const anyPool = "\npools: {p: {tasks: {hello: {builtin: echo}}}}"

func parsed(t *testing.T, text string, environ ...string) *config.File {
	t.Helper()
	f, err := config.Parse(strings.NewReader("version: 1\n"+text), "magne.yaml", environ)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestStateDir(t *testing.T) {
	elsewhere := t.TempDir()
	t.Chdir(t.TempDir())
	for name, c := range map[string]struct {
		text    string
		environ []string
		want    []string // socket, embedded broker, spool
	}{
		"not set":  {"", nil, []string{"", "./magne-data", ""}},
		"key":      {"state_dir: s", nil, []string{"s/run/magne.sock", "s/magne-data", ""}},
		"variable": {"state_dir: s", []string{"MAGNE_STATE_DIR=v"}, []string{"v/run/magne.sock", "v/magne-data", ""}},
		"relative paths": {
			"state_dir: s\ncontrol: {socket: ./a.sock}\nbroker: {embedded: {dir: data}, spool: {dir: spool}}", nil,
			[]string{"s/run/a.sock", "s/data", "s/spool"},
		},
		"absolute paths": {
			fmt.Sprintf("state_dir: s\ncontrol: {socket: /a.sock}\nbroker: {embedded: {dir: %q}, spool: {dir: %[1]q}}", elsewhere), nil,
			[]string{"/a.sock", elsewhere, elsewhere},
		},
		"paths from variables": {"state_dir: s", []string{"MAGNE_CONTROL_SOCKET=a.sock", "MAGNE_BROKER_EMBEDDED_DIR=data"}, []string{"a.sock", "data", ""}},
	} {
		f := parsed(t, c.text+anyPool, c.environ...)
		if diff := cmp.Diff(c.want, []string{f.Control.Socket, f.Broker.Embedded.Dir, f.Broker.Spool.Dir}); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestStateDirNeedsARestart(t *testing.T) {
	t.Chdir(t.TempDir())
	got := config.Diff(parsed(t, "state_dir: a"+anyPool), parsed(t, "state_dir: b"+anyPool))[0]
	if got.Action != config.ActionManual || !slices.Contains(got.Keys, "state_dir") {
		t.Errorf("got %+v, want a manual change of state_dir", got)
	}
}

func TestStateDirWarnsAboutMessagesLeftBehind(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.MkdirAll("magne-data/log", 0o700); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(parsed(t, "state_dir: s"+anyPool).Warnings()); !strings.Contains(got, "any messages in ./magne-data are not delivered") {
		t.Errorf("got %s, want a warning about ./magne-data", got)
	}
	if got := parsed(t, "state_dir: ."+anyPool).Warnings(); len(got) > 0 {
		t.Errorf("got %v, want no warning when the directory stays the same", got)
	}
}

func TestWorkerEnvironment(t *testing.T) {
	state, home := t.TempDir(), t.TempDir()
	root, err := user.LookupId("0")
	if err != nil {
		t.Fatal(err)
	}
	common := []string{"PATH=/bin", "USER=app", "SSL_CERT_FILE=/ca.pem", "DATABASE_URL=secret", "HTTPS_PROXY=http://a:secret@proxy"}
	writable, missing := []string{"HOME=" + home, "TMPDIR=" + home}, []string{"HOME=/nonexistent", "TMPDIR=/nonexistent", "MAGNE_STATE_DIR=" + state}
	for name, c := range map[string]struct {
		process       string
		environ, want []string
	}{
		"default":       {"", writable, []string{"HOME=" + home, "PATH=/bin", "SSL_CERT_FILE=/ca.pem", "TMPDIR=" + home, "USER=app"}},
		"a list":        {"env_inherit: [DATABASE_URL]", writable, []string{"DATABASE_URL=secret", "HOME=" + home, "SSL_CERT_FILE=/ca.pem", "TMPDIR=" + home, "USER=app"}},
		"another user":  {"user: root", writable, []string{"HOME=" + root.HomeDir, "LOGNAME=root", "PATH=/bin", "SSL_CERT_FILE=/ca.pem", "USER=root"}},
		"a user's id":   {`user: "0", env_inherit: [HOME]`, writable, []string{"HOME=" + home, "LOGNAME=root", "SSL_CERT_FILE=/ca.pem", "USER=root"}},
		"an empty list": {"env_inherit: []", writable, []string{}},
		"state_dir": {
			"", missing,
			[]string{"HOME=" + filepath.Join(state, "home"), "PATH=/bin", "SSL_CERT_FILE=/ca.pem", "TMPDIR=" + filepath.Join(state, "tmp"), "USER=app"},
		},
		"env overrides state_dir": {
			"env: {HOME: /h}", missing,
			[]string{"HOME=/h", "PATH=/bin", "SSL_CERT_FILE=/ca.pem", "TMPDIR=" + filepath.Join(state, "tmp"), "USER=app"},
		},
	} {
		f := parsed(t, "pools: {p: {mode: process, process: {command: [/bin/sh], "+c.process+"}}}", slices.Concat(common, c.environ)...)
		o, err := f.Options(nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(c.want, o.Pools[0].Process.Spec.Env); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
