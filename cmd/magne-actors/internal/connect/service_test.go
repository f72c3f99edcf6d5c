//go:build unix

package connect

import (
	"encoding/json"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/program/control"
)

// serveStatus answers on a socket like an instance that was started in dir.
func serveStatus(t *testing.T, socket, dir string) {
	t.Helper()
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(control.Status{Origin: control.Origin{Dir: dir}})
	})}}
	server.Start()
	t.Cleanup(server.Close)
}

func TestTheServiceIsUsedOnlyIfNoOtherInstanceCanBeMeant(t *testing.T) {
	for name, c := range map[string]struct {
		file, variable                string
		ownDir, local, stopped, wants bool
	}{
		"empty directory":       {wants: true},
		"no service":            {stopped: true},
		"local instance":        {local: true},
		"other application":     {file: "tasks.py"},
		"stopped project":       {file: "magne-data/lock"},
		"service's application": {file: "tasks.py", ownDir: true, wants: true},
		"state directory":       {variable: "MAGNE_STATE_DIR"},
		"data directory":        {variable: "MAGNE_BROKER_EMBEDDED_DIR"},
		"named socket":          {variable: "MAGNE_CONTROL_SOCKET"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			t.Chdir(dir)
			t.Setenv("HOME", filepath.Dir(dir))
			for _, variable := range []string{"MAGNE_STATE_DIR", "MAGNE_CONTROL_SOCKET", "MAGNE_BROKER_EMBEDDED_DIR", "XDG_RUNTIME_DIR"} {
				t.Setenv(variable, "")
			}
			if c.variable != "" {
				t.Setenv(c.variable, "missing")
			}
			if c.file != "" {
				createFile(t, c.file)
			}
			if c.local {
				serveStatus(t, "magne.sock", dir)
			}
			if !c.stopped {
				serveStatus(t, "service.sock", map[bool]string{true: dir, false: "/srv/shop"}[c.ownDir])
			}
			client, err := usualOrService(t.Context(), io.Discard, "service.sock")
			if got := client.Socket == "service.sock"; err != nil || got != c.wants {
				t.Errorf("got the socket %s and %v, want the service's: %v", client.Socket, err, c.wants)
			}
		})
	}
}

func createFile(t *testing.T, path string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestAdviceNamesSudoAndTheService(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "service.sock")
	if got := noAnswerAdvice(fs.ErrPermission, socket); strings.Contains(got, "sudo") != (os.Geteuid() != 0) {
		t.Errorf("got %q, want sudo for every user but root", got)
	}
	if got := noAnswerAdvice(fs.ErrNotExist, socket); strings.Contains(got, socket) {
		t.Errorf("got %q, want no word of a service that does not run", got)
	}
	createFile(t, socket)
	if got := noAnswerAdvice(fs.ErrNotExist, socket); !strings.Contains(got, "--socket "+socket) {
		t.Errorf("got %q, want the service's socket", got)
	}
}
