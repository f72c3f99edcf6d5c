package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// activatePython changes PATH so that workers use the Python environment that this program was installed into as a
// wheel, even if that environment is not activated.
func activatePython() {
	program, err := os.Executable()
	if err == nil {
		program, err = filepath.EvalSymlinks(program)
	}
	if err != nil {
		return // for example in a container without /proc; PATH then decides, as without a wheel
	}
	old := os.Getenv("PATH")
	if path := searchPath(program, old); path != old {
		_ = os.Setenv("PATH", path) // fails only for a NUL byte, which a file name cannot contain
	}
}

// searchPath returns path with the directory of program in front, if program was installed from a
// wheel into an environment that an application can use. Otherwise it returns path unchanged.
func searchPath(program, path string) string {
	bin := filepath.Dir(program)
	prefix := os.DirFS(filepath.Dir(bin))
	dirs := filepath.SplitList(path)
	switch {
	case slices.Index(dirs, bin) == 0, !exists(prefix, "bin/python3"), !hasWheel(prefix):
		return path
	case exists(prefix, "pipx_metadata.json"), exists(prefix, "uv-receipt.toml"):
		return path // pipx and `uv tool` create an environment that does not contain the application
	case !exists(prefix, "pyvenv.cfg") && slices.Contains(dirs, bin):
		return path // a system-wide installation must not hide an activated virtual environment
	}
	return strings.Join(append([]string{bin}, dirs...), string(filepath.ListSeparator))
}

// hasWheel reports whether an installer has recorded the program as a file of our Python package.
// The pure package may also be installed beside a program that came from elsewhere.
func hasWheel(prefix fs.FS) bool {
	records, _ := fs.Glob(prefix, "lib*/*/site-packages/magne_actors-*.dist-info/RECORD") // the pattern is valid
	return slices.ContainsFunc(records, func(name string) bool {
		record, err := fs.ReadFile(prefix, name)
		return err == nil && strings.Contains(string(record), "/bin/magne-actors,")
	})
}

func exists(dir fs.FS, name string) bool {
	_, err := fs.Stat(dir, name)
	return err == nil
}
