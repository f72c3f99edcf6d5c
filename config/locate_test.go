package config_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/config"
)

// TestLocate: a relative path leads from the working directory, and beside the file when
// nothing is there. Then a warning says so.
func TestLocate(t *testing.T) {
	const text = `version: 1
broker:
  embedded: {dir: data, tls: {cert_file: cert.pem, key_file: key.pem}}
  spool: {dir: ./spool}
control: {socket: magne.sock, listen: "127.0.0.1:9671", token: "file:token"}
pools:
  p: {mode: oneshot, process: {command: [./run.sh, -u, worker.py, word, 1.5], cwd: app, secrets: {KEY: {file: token}}}}
`
	beside, app := filepath.Join("..", "app1"), filepath.Join("..", "app1", "app")
	found := strings.Fields(`data cert.pem key.pem spool magne.sock token run.sh worker.py word`)
	for name, c := range map[string]struct {
		here     []string // what the working directory has
		environ  []string
		dir, cwd string
		command  string // with ROOT for the directory of the file
		warnings int
	}{
		"elsewhere": {dir: filepath.Join(beside, "data"), cwd: app, command: "ROOT/run.sh -u ROOT/worker.py word 1.5", warnings: 8},
		"here": {
			here: append([]string{"app/run.sh", "app/worker.py"}, found...), dir: "data", cwd: "app",
			command: "./run.sh -u worker.py word 1.5",
		},
		"by a variable": {
			environ: []string{"MAGNE_BROKER_EMBEDDED_DIR=data"}, dir: "data", cwd: app, command: "ROOT/run.sh -u ROOT/worker.py word 1.5", warnings: 7,
		},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			place := func(dir string, files []string) {
				for _, file := range files {
					file = filepath.Join(root, dir, file)
					if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
						t.Fatal(err)
					}
					switch filepath.Base(file) {
					case "data", "spool", "app":
						if err := os.MkdirAll(file, 0o700); err != nil {
							t.Fatal(err)
						}
					default:
						write(t, file, "0123456789abcdef", 0o700)
					}
				}
				selfSigned(t, filepath.Join(root, dir, "cert.pem"), filepath.Join(root, dir, "key.pem"))
			}
			place("app1", append([]string{"app"}, found...))
			if err := os.Mkdir(filepath.Join(root, "here"), 0o700); err != nil {
				t.Fatal(err)
			}
			if c.here != nil {
				place("here", c.here)
			}
			t.Chdir(filepath.Join(root, "here"))
			file := filepath.Join(beside, "magne.yaml")
			f, err := config.ParseAsRoot(strings.NewReader(text), file, c.environ)
			if err != nil {
				t.Fatal(err)
			}
			p := f.Pools[0].Process
			if got := f.Broker.Embedded.Dir; got != c.dir {
				t.Errorf("broker.embedded.dir: got %s, want %s", got, c.dir)
			}
			if p.CWD != c.cwd {
				t.Errorf("cwd: got %s, want %s", p.CWD, c.cwd)
			}
			if got, want := strings.Join(p.Command, " "), strings.ReplaceAll(c.command, "ROOT", filepath.Join(root, "app1")); got != want {
				t.Errorf("command: got %s, want %s", got, want)
			}
			if f.Control.Socket != "magne.sock" {
				t.Errorf("control.socket: got %s, and an instance makes it where it is started", f.Control.Socket)
			}
			if got, want := f.Locate("magne.sock"), map[bool]string{true: "magne.sock", false: filepath.Join(beside, "magne.sock")}[c.here != nil]; got != want {
				t.Errorf("where clients look for the socket: got %s, want %s", got, want)
			}
			if len(f.Warnings()) != c.warnings {
				t.Errorf("warnings: got %v, want %d", f.Warnings(), c.warnings)
			}
		})
	}
}

// TestLoadControl: what the pools say does not matter to who looks for the instance.
func TestLoadControl(t *testing.T) {
	name := filepath.Join(t.TempDir(), "magne.yaml")
	text := "version: 1\npools: {p: {nonsense: 1}}\ncontrol: {socket: a.sock}\n"
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := config.LoadControl(name)
	if f == nil || f.Control.Socket != "a.sock" || err == nil || strings.Contains(err.Error(), "nonsense") {
		t.Errorf("got %+v, %v, want the socket a.sock and an error that does not name the key nonsense", f, err)
	}
}
