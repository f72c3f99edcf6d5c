package setupcmd

import (
	"cmp"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/sdk"
)

//go:embed apps/*/magne.yaml apps/*/worker.* apps/*/tasks.*
var apps embed.FS

// language is a programming language for which `init` can write a starter app.
type language struct {
	flag, name string // the command-line flag, which is also the directory name in apps, and the display name

	// install returns the command that installs the app's dependencies. It is nil if there are none.
	install func(files map[string][]byte) string
	// adapt adds or changes the files that depend on the target directory or on this program. It may be nil.
	adapt func(files map[string][]byte, dir string) error
}

func languages() []language {
	return []language{
		{flag: "go", name: "Go", adapt: addGoMod},
		{flag: "node", name: "JavaScript", adapt: adaptJavaScript},
		{flag: "python", name: "Python", adapt: addPythonPackage},
		{flag: "shell", name: "shell", adapt: addShellSDK},
		{flag: "typescript", name: "TypeScript", install: npmInstall, adapt: addTypeScriptProject},
	}
}

// writeApp writes the starter app into dir. If any file cannot be written, it removes those that it
// has written.
func (l language) writeApp(e *term.Env, dir string) error {
	if strings.HasPrefix(dir, "-") {
		return exit.UsageError(fmt.Errorf("init: an app must be written to a folder, and %s is not a folder name", dir), "name another FOLDER")
	}
	files, err := l.files(dir)
	if err == nil {
		err = os.MkdirAll(dir, 0o755)
	}
	var wrote []string
	if err == nil {
		wrote, err = writeFiles(dir, files)
	}
	if err != nil {
		for _, file := range wrote {
			_ = os.RemoveAll(file) // best effort; the original error is the one to report
		}
		if errors.Is(err, fs.ErrExist) {
			return exit.UsageError(fmt.Errorf("init: nothing was written: %w", err), "name another FOLDER, or move that file away")
		}
		return fmt.Errorf("init: nothing was written: %w", err)
	}
	return l.printCommands(e, dir, files, wrote)
}

// writeFiles writes an app's files into dir, and returns the files and folders that it has created directly in
// dir, even if it fails. It fails if one of them exists, so that it never mixes two copies of a package.
func writeFiles(dir string, files map[string][]byte) (wrote []string, err error) {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		first, _, isNested := strings.Cut(name, "/")
		top := filepath.Join(dir, first)
		file := filepath.Join(dir, name)
		if isNested && !slices.Contains(wrote, top) {
			if err := os.Mkdir(top, 0o755); err != nil {
				return wrote, err
			}
			wrote = append(wrote, top)
		}
		if err = os.MkdirAll(filepath.Dir(file), 0o755); err == nil {
			err = write(file, files[name], os.O_EXCL, modeOf(name))
		}
		if !isNested && !errors.Is(err, fs.ErrExist) {
			wrote = append(wrote, file)
		}
		if err != nil {
			break
		}
	}
	return wrote, err
}

// modeOf returns the permissions of an app's file. Source files must be readable for a worker that runs
// as another user.
func modeOf(name string) fs.FileMode {
	if name == connect.DefaultConfig {
		return configMode
	}
	return 0o644
}

// printCommands reports the files of the app in dir, and how to run it.
func (l language) printCommands(e *term.Env, dir string, files map[string][]byte, wrote []string) error {
	run, publish := commands(dir)
	result := map[string]any{"files": wrote, "run": run, "publish": publish}
	text := "wrote " + strings.Join(wrote, ", ") + "\n"
	if l.install != nil {
		install := inFolder(dir, l.install(files))
		result["install"] = install
		text += "install its dependencies:\n  " + install + "\n"
	}
	return e.Print(result, fmt.Sprintf("%srun it, and send it a job from another terminal:\n  %s\n  %s\n", text, run, publish))
}

// files returns the contents of the app's files, by file name.
func (l language) files(target string) (map[string][]byte, error) {
	files := map[string][]byte{}
	err := addFiles(files, apps, "apps/"+l.flag, ".")
	if err == nil && l.adapt != nil {
		err = l.adapt(files, target)
	}
	return files, err
}

// addFiles adds the files in and below dir to the app's folder to.
func addFiles(files map[string][]byte, from fs.FS, dir, to string) error {
	return fs.WalkDir(from, dir, func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			files[path.Join(to, strings.TrimPrefix(name, dir))], err = fs.ReadFile(from, name)
		}
		return err
	})
}

func addShellSDK(files map[string][]byte, _ string) error {
	return addFiles(files, sdk.Files, "sh", ".")
}

func addGoMod(files map[string][]byte, _ string) error {
	files["go.mod"] = []byte("module worker\n\ngo 1.26\n" + module())
	return nil
}

// checkout is the directory that this program was built from. The Makefile sets it through the linker,
// because it compiles with -trimpath.
var checkout string

// module returns the go.mod directive that locates magne-actors: a replace with the checkout that
// this program was built from, or a require with its version. If neither is known it returns "", and
// `go run -mod=mod` fetches the latest version.
func module() string {
	const name = "github.com/magne-actors/magne-actors"
	_, file, _, _ := runtime.Caller(0) // the path is relative with -trimpath, and contains "@" after `go install`
	root, _, _ := strings.Cut(file, "/cmd/magne-actors/")
	root = cmp.Or(checkout, root)
	version := "" // the module version in the build info, which is the only one that Go can download
	if info, ok := debug.ReadBuildInfo(); ok {
		version = info.Main.Version
	}
	switch {
	case filepath.IsAbs(root) && !strings.Contains(root, "@"):
		return fmt.Sprintf("\nreplace %s => %q\n", name, root)
	case strings.HasPrefix(version, "v") && !strings.Contains(version, "+"):
		return fmt.Sprintf("\nrequire %s %s\n", name, version)
	}
	return ""
}

// commands returns the shell commands that run the app in dir and send it a job. They work from the
// current directory, and use the same executable as this call of `init`.
func commands(dir string) (run, publish string) {
	program := os.Args[0]
	if full, err := filepath.Abs(program); err == nil && strings.ContainsRune(program, filepath.Separator) {
		program = full
	}
	program = display.ShellWord(program)
	return inFolder(dir, program+" run"), inFolder(dir, program+" publish hello world")
}

// inFolder returns a shell command that runs command in dir.
func inFolder(dir, command string) string {
	if filepath.Clean(dir) == "." {
		return command
	}
	return "(cd " + display.ShellWord(dir) + " && " + command + ")"
}
