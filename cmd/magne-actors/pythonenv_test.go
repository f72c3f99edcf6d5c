package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

func TestSearchPath(t *testing.T) {
	const (
		wheel = "../../../bin/magne-actors,sha256=x,1\nmagne_actors/__init__.py,sha256=x,1\n"
		pure  = "magne_actors/__init__.py,sha256=x,1\n"
		venv  = "bin/python3 pyvenv.cfg"
	)
	for _, tt := range []struct{ name, record, files, path, want string }{
		{"virtual environment", wheel, venv, "/usr/bin", "BIN:/usr/bin"},
		{"activated", wheel, venv, "BIN:/usr/bin", "BIN:/usr/bin"},
		{"late in PATH", wheel, venv, "/usr/bin:BIN", "BIN:/usr/bin:BIN"},
		{"empty PATH", wheel, venv, "", "BIN"},
		{"conda", wheel, "bin/python3", "/usr/bin", "BIN:/usr/bin"},
		{"system-wide, with an activated environment", wheel, "bin/python3", "/venv/bin:BIN", "/venv/bin:BIN"},
		{"pip install --user", wheel, "", "/usr/bin", "/usr/bin"},
		{"pure package", pure, venv, "/usr/bin", "/usr/bin"},
		{"pipx", wheel, venv + " pipx_metadata.json", "/usr/bin", "/usr/bin"},
		{"uv tool", wheel, venv + " uv-receipt.toml", "/usr/bin", "/usr/bin"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			files := fstest.MapFS{"lib/python3.13/site-packages/magne_actors-1.0.dist-info/RECORD": {Data: []byte(tt.record)}}
			for name := range strings.FieldsSeq(tt.files) {
				files[name] = &fstest.MapFile{}
			}
			prefix := filepath.Join(t.TempDir(), "my [env]")
			if err := os.CopyFS(prefix, files); err != nil {
				t.Fatal(err)
			}
			bin := filepath.Join(prefix, "bin")
			got := searchPath(filepath.Join(bin, "magne-actors"), strings.ReplaceAll(tt.path, "BIN", bin))
			if got = strings.ReplaceAll(got, bin, "BIN"); got != tt.want {
				t.Errorf("got %s, want %s", got, tt.want)
			}
		})
	}
}

func TestAProgramThatIsNotFromAWheelLeavesPathUnchanged(t *testing.T) {
	if got := searchPath(filepath.Join(t.TempDir(), "bin", "magne-actors"), "/usr/bin:/bin"); got != "/usr/bin:/bin" {
		t.Errorf("got %s", got)
	}
}
