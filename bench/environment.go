package main

import (
	"context"
	"debug/buildinfo"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

//go:embed apps/*.js apps/*.py apps/*.yaml
var appFiles embed.FS

// environment provides the programs and servers that the targets need. Each is built or started on
// first use.
type environment struct {
	log      io.Writer
	dir      string
	root     string // root directory of the repository
	build    string // the commit that is checked out
	url      string // URL of an external RabbitMQ; empty to start a private one
	cache    string // the folder in which scripts/install-deps.sh installs packages
	servers  map[string]*server
	programs map[string]string // program paths, keyed by the first word of a command
	modules  map[string]string // versions of Python, Node.js and their packages; nil until a target needs one
}

func newEnvironment(ctx context.Context, url string, log io.Writer) (*environment, error) {
	if runtime.GOOS != "linux" {
		return nil, errors.New("this benchmark runs only on Linux: CPU and memory are read from /proc")
	}
	sdk, err := findSDK()
	if err != nil {
		return nil, err
	}
	v := &environment{log: log, root: filepath.Join(sdk, "..", ".."), url: url, servers: map[string]*server{}, programs: map[string]string{}}
	if v.programs["bench"], err = os.Executable(); err != nil {
		return nil, err
	}
	v.build = checkedOut(ctx, v.root)
	cache, _ := os.UserCacheDir() // without it, the packages that it would hold are reported as missing
	v.cache = filepath.Join(cache, "magne-actors")
	if v.dir, err = os.MkdirTemp("", "magne-bench-"); err != nil {
		return nil, err
	}
	if err := os.CopyFS(v.dir, appFiles); err != nil {
		return nil, errors.Join(err, v.close())
	}
	return v, nil
}

// findSDK looks for sdk/python in the working directory and above it.
func findSDK() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		sdk := filepath.Join(dir, "sdk", "python")
		switch _, err := os.Stat(filepath.Join(sdk, "magne_actors")); {
		case err == nil:
			return sdk, nil
		case !errors.Is(err, fs.ErrNotExist):
			return "", err
		case dir == filepath.Dir(dir):
			return "", errors.New("cannot find sdk/python in this directory or its parents: run the benchmark inside the repository")
		}
		dir = filepath.Dir(dir)
	}
}

func (v *environment) close() (err error) {
	for _, s := range v.servers {
		err = errors.Join(err, s.stop())
	}
	return errors.Join(err, os.RemoveAll(v.dir))
}

const pythonProbe = `
import contextlib, json, platform, sys
found = {"python": platform.python_version()}
for name in "celery", "dramatiq", "gevent", "pika":
    with contextlib.suppress(ImportError):
        found[name] = __import__(name).__version__
print(json.dumps({"path": sys.executable, "modules": found}))
`

// findPython picks the first of these Pythons that has the most of the compared libraries: the conda
// environment of the tests, the one on PATH, and the system's.
func (v *environment) findPython(ctx context.Context) {
	for _, python := range []string{filepath.Join(v.cache, "python-new", "bin", "python3"), "python3", "/usr/bin/python3"} {
		var found struct {
			Path    string
			Modules map[string]string
		}
		out, err := exec.CommandContext(ctx, python, "-c", pythonProbe).Output()
		if err == nil && json.Unmarshal(out, &found) == nil && len(found.Modules) > len(v.modules) {
			v.programs["python3"] = found.Path
			v.modules = found.Modules
		}
	}
}

// hueySQLite is the module for the SQLite in Huey's environment.
const hueySQLite = "huey's SQLite"

// hueyProbe leaves out a SQLite that sorts the whole queue for each of Huey's jobs, as 3.42 to 3.54 do.
const hueyProbe = `
import huey, sqlite3, sys
query = "explain query plan select id, data from task where queue = ? order by priority desc, id limit 1"
plan = huey.SqliteHuey(filename=sys.argv[1]).storage.sql(query, ("huey",), results=True)
print(huey.__version__, sqlite3.sqlite_version if "task_priority_id" in str(plan) else "")
`

// findHuey looks in the conda environment that `make bench-deps` installs.
func (v *environment) findHuey(ctx context.Context) {
	python := filepath.Join(v.cache, "bench", "bin", "python3")
	if out, err := exec.CommandContext(ctx, python, "-c", hueyProbe, filepath.Join(v.dir, "huey-probe.db")).Output(); err == nil {
		v.programs["huey-python"] = python
		v.modules["huey"], v.modules[hueySQLite], _ = strings.Cut(strings.TrimSpace(string(out)), " ")
	}
}

func (v *environment) nodeModules() string {
	return filepath.Join(v.cache, "bench-node", "node_modules")
}

// findNode looks for Node.js on PATH, and for the packages that `make bench-deps` installs.
func (v *environment) findNode(ctx context.Context) {
	out, err := exec.CommandContext(ctx, "node", "--version").Output()
	if err != nil {
		return
	}
	v.programs["node"] = "node"
	v.modules["node"] = strings.Trim(string(out), "v\n")
	for _, name := range []string{"amqplib", "bullmq", "ioredis", dbosPackage} {
		var found struct{ Version string }
		if text, err := os.ReadFile(filepath.Join(v.nodeModules(), name, "package.json")); err == nil && json.Unmarshal(text, &found) == nil {
			v.modules[name] = found.Version
		}
	}
}

// missing returns the name of a module or server that the target needs but is not installed, or "".
func (v *environment) missing(ctx context.Context, c *target) string {
	if c.modules != nil && v.modules == nil {
		v.modules = map[string]string{}
		v.findPython(ctx)
		v.findNode(ctx)
		v.findHuey(ctx)
	}
	for _, module := range c.modules {
		if v.modules[module] == "" {
			return module
		}
	}
	for _, name := range []string{c.store.server, c.uses} {
		if slices.Contains([]string{serverRedis, serverRedisFsync, serverPostgres}, name) && serverProgram(name) == "" {
			return name
		}
	}
	return ""
}

// program returns the path of the named program, and builds it on first use. Programs are kept
// in .build, so that a later comparison does not link them again.
func (v *environment) program(ctx context.Context, name string) (string, error) {
	if v.programs[name] == "" {
		fmt.Fprintln(v.log, "building", name)
		source := map[string]string{"magne-actors": "cmd/magne-actors", "embedded": "bench/embedded", "features": "bench/features", "oneshot": "bench/oneshot", "peers": "bench/peers"}[name]
		binary := filepath.Join(v.root, ".build", "bench", name)
		if out, err := exec.CommandContext(ctx, "go", "build", "-C", filepath.Join(v.root, source), "-o", binary).CombinedOutput(); err != nil {
			return "", fmt.Errorf("build %s: %w\n%s", source, err, out)
		}
		v.programs[name] = binary
	}
	return v.programs[name], nil
}

// command turns a target's command line into an exec.Cmd, with env added to its environment.
func (v *environment) command(ctx context.Context, line string, env []string) (*exec.Cmd, error) {
	words := strings.Fields(line)
	first := slices.IndexFunc(words, func(w string) bool { return !strings.Contains(w, "=") })
	path, err := v.program(ctx, words[first])
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(path, words[first+1:]...)
	cmd.Dir = filepath.Join(v.dir, "apps")
	// Drop the user's own worker settings, which could reconfigure a target or point it at another
	// broker.
	inherited := slices.DeleteFunc(os.Environ(), func(e string) bool {
		return strings.HasPrefix(e, "MAGNE_") || strings.HasPrefix(e, "CELERY_") || strings.HasPrefix(e, "OTEL_")
	})
	cmd.Env = slices.Concat(inherited, words[:first], env, []string{
		"PYTHONPATH=" + filepath.Join(v.root, "sdk", "python") + ":" + os.Getenv("PYTHONPATH"),
		"NODE_PATH=" + v.nodeModules(), "BENCH_NODE_SDK=" + filepath.Join(v.root, "sdk", "node"),
		"PYTHONDONTWRITEBYTECODE=", // installed packages have bytecode, so the SDK in the checkout may have it too
		"XDG_CACHE_HOME=" + filepath.Join(v.dir, "cache"),
	})
	if python := v.programs["python3"]; python != "" {
		cmd.Env = append(cmd.Env, "PATH="+filepath.Dir(python)+":"+os.Getenv("PATH"))
	}
	if servesWebUI(words[first:]) {
		port, err := testenv.FreePort()
		if err != nil {
			return nil, err
		}
		cmd.Env = append(cmd.Env, fmt.Sprint("MAGNE_CONTROL_WEB_LISTEN=127.0.0.1:", port))
	}
	return cmd, nil
}

// servesWebUI reports whether the command is `magne-actors run PROGRAM`. Other commands must not get an address
// for the web UI, because that would turn it on.
func servesWebUI(words []string) bool {
	return len(words) > 2 && words[0] == "magne-actors" && words[1] == "run" && !strings.HasPrefix(words[2], "-")
}

// run runs a command line to its end.
func (v *environment) run(ctx context.Context, line string, env []string) error {
	cmd, err := v.command(ctx, line, env)
	if err != nil {
		return err
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", line, err, out)
	}
	return nil
}

// versions returns the versions of Go and of the libraries that the target uses.
func (v *environment) versions(c *target) []string {
	all := []string{runtime.Version()}
	for _, module := range c.modules {
		all = append(all, module+" "+v.modules[module])
	}
	if info, err := buildinfo.ReadFile(v.programs["peers"]); err == nil {
		for _, dep := range info.Deps {
			if dep.Path == c.store.module {
				all = append(all, filepath.Base(dep.Path)+" "+dep.Version)
			}
		}
	}
	return all
}

// checkedOut returns the short hash of the repository's HEAD, with "-dirty" if there are
// uncommitted changes, or "" outside a git checkout.
func checkedOut(ctx context.Context, root string) string {
	out, _ := exec.CommandContext(ctx, "git", "-C", root, "describe", "--always", "--dirty", "--exclude=*").Output()
	return strings.TrimSpace(string(out))
}

func machine() string {
	model := runtime.GOARCH
	info, _ := os.ReadFile("/proc/cpuinfo") // on error, or without a model name, fall back to GOARCH
	if m := regexp.MustCompile(`model name\s*: (.*)`).FindSubmatch(info); m != nil {
		model = string(m[1])
	}
	return fmt.Sprintf("%d cores of %s", runtime.NumCPU(), model)
}
