package main

import (
	"context"
	"debug/buildinfo"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

//go:embed apps/*.py apps/*.yaml
var appFiles embed.FS

// venue has what the contenders need. Programs are built and servers started when the first
// one asks for them.
type venue struct {
	log      io.Writer
	dir      string
	root     string // of the repository
	build    string // the commit that is checked out there
	url      string // of somebody else's RabbitMQ
	servers  map[string]*server
	programs map[string]string // paths, by the first word of a command
	modules  map[string]string // versions of Python and its modules
}

func newVenue(ctx context.Context, url string, log io.Writer) (*venue, error) {
	if runtime.GOOS != "linux" {
		return nil, errors.New("this is measured on Linux only: CPU and memory are read from /proc")
	}
	sdk, err := findSDK()
	if err != nil {
		return nil, err
	}
	v := &venue{log: log, root: filepath.Join(sdk, "..", ".."), url: url, servers: map[string]*server{}, programs: map[string]string{}}
	if v.programs["bench"], err = os.Executable(); err != nil {
		return nil, err
	}
	v.build = checkedOut(ctx, v.root)
	v.findPython(ctx)
	if v.dir, err = os.MkdirTemp("", "magne-bench-"); err != nil {
		return nil, err
	}
	if err := os.CopyFS(v.dir, appFiles); err != nil {
		return nil, errors.Join(err, v.close())
	}
	return v, nil
}

func (v *venue) close() (err error) {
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

// findPython takes that of PATH, or the system's if it has more of the peers, as it does after
// `make bench-deps`.
func (v *venue) findPython(ctx context.Context) {
	for _, python := range []string{"python3", "/usr/bin/python3"} {
		var found struct {
			Path    string
			Modules map[string]string
		}
		out, err := exec.CommandContext(ctx, python, "-c", pythonProbe).Output()
		if err == nil && json.Unmarshal(out, &found) == nil && len(found.Modules) > len(v.modules) {
			v.programs["python3"], v.modules = found.Path, found.Modules
		}
	}
}

// missing names what a contender needs and is not installed.
func (v *venue) missing(c *contender) string {
	for _, module := range c.modules {
		if v.modules[module] == "" {
			return module
		}
	}
	if c.store.module != "" && serverProgram(c.store.server) == "" {
		return c.store.server
	}
	return ""
}

// program returns the path of what a command begins with.
func (v *venue) program(ctx context.Context, name string) (string, error) {
	if v.programs[name] == "" {
		fmt.Fprintln(v.log, "building", name)
		source := map[string]string{"magne-actors": "cmd/magne-actors", "broker": "cmd/magne-actors", "peers": "bench/peers"}[name]
		binary := filepath.Join(v.dir, name)
		if out, err := exec.CommandContext(ctx, "go", "build", "-C", filepath.Join(v.root, source), "-o", binary).CombinedOutput(); err != nil {
			return "", fmt.Errorf("build %s: %w\n%s", source, err, out)
		}
		v.programs[name] = binary
	}
	return v.programs[name], nil
}

// command prepares a line of a contender, with more variables.
func (v *venue) command(ctx context.Context, line string, env []string) (*exec.Cmd, error) {
	words := strings.Fields(line)
	first := slices.IndexFunc(words, func(w string) bool { return !strings.Contains(w, "=") })
	path, err := v.program(ctx, words[first])
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(path, words[first+1:]...)
	cmd.Dir = filepath.Join(v.dir, "apps")
	// The settings of somebody's own workers would change the contenders, or their broker.
	inherited := slices.DeleteFunc(os.Environ(), func(e string) bool { return strings.HasPrefix(e, "MAGNE_") || strings.HasPrefix(e, "CELERY_") })
	cmd.Env = slices.Concat(inherited, words[:first], env, []string{
		"PATH=" + filepath.Dir(v.programs["python3"]) + ":" + os.Getenv("PATH"),
		"PYTHONPATH=" + filepath.Join(v.root, "sdk", "python") + ":" + os.Getenv("PYTHONPATH"),
		"XDG_CACHE_HOME=" + filepath.Join(v.dir, "cache"),
	})
	return cmd, nil
}

// versions are those of what a contender is made of.
func (v *venue) versions(c *contender) []string {
	all := []string{runtime.Version()}
	for _, module := range c.modules {
		all = append(all, module+" "+v.modules[module])
	}
	if info, err := buildinfo.ReadFile(v.programs["peers"]); err == nil {
		for _, dep := range info.Deps {
			if dep.Path == c.store.module {
				all = append(all, c.Label+" "+dep.Version)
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
	info, _ := os.ReadFile("/proc/cpuinfo") // not every processor has a name there anyway
	if m := regexp.MustCompile(`model name\s*: (.*)`).FindSubmatch(info); m != nil {
		model = string(m[1])
	}
	return fmt.Sprintf("%d cores of %s", runtime.NumCPU(), model)
}
