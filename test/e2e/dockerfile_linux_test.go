package e2e_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// imageBuild runs a Dockerfile without an engine. Each stage is a directory, and this machine's programs
// replace those of the base images.
type imageBuild struct {
	*testing.T
	top, context string
	root, dir    string   // of the current stage
	env          []string // from ARG and ENV
}

var absolutePath = regexp.MustCompile(`(^|[ =])/`)

// inStage moves the absolute paths in text into the current stage.
func (b *imageBuild) inStage(text string) string {
	return absolutePath.ReplaceAllString(text, "${1}"+b.root+"/")
}

func (b *imageBuild) start(script string) *instance.Process {
	cmd := instance.Prepare(b.dir, "sh", "-ec", script)
	cmd.Env = slices.Concat(cmd.Env, b.env, []string{
		"MAGNE_REPOSITORY=" + testenv.File(b, "."), "MAGNE_REF=HEAD", "GOWORK=off", "PYTHONPATH=",
		"CGO_ENABLED=" + os.Getenv("CGO_ENABLED"), // another value would compile everything again
		"PIP_NO_INDEX=1", "PIP_NO_BUILD_ISOLATION=0", // pika and wheel come from Debian; 0 means no isolation
		"PATH=" + b.root + "/usr/local/bin:" + os.Getenv("PATH"),
	})
	return instance.Follow(b, cmd)
}

func (b *imageBuild) run(script string) string {
	b.Helper()
	p := b.start(script)
	if code := p.WaitUpTo(10 * testenv.Timeout); code != 0 { // some steps compile or install
		b.Fatalf("%s: got exit status %d:\n%s%s", script, code, p.Stdout, p.Stderr)
	}
	return p.Stdout.String()
}

func (b *imageBuild) step(line string) {
	instruction, rest, _ := strings.Cut(line, " ")
	words := strings.Fields(rest)
	switch instruction {
	case "FROM":
		b.root = filepath.Join(b.top, strings.ReplaceAll(words[len(words)-1], ":", "-"))
		b.env = nil
		b.step("WORKDIR /")
		if strings.HasPrefix(rest, "python:") {
			b.run(python + " -m venv --system-site-packages usr/local")
		}
	case "WORKDIR":
		b.run("mkdir -p " + b.inStage(rest))
		b.dir = b.inStage(rest)
	case "ARG", "ENV":
		b.env = append(b.env, b.inStage(rest))
	case "RUN":
		b.run(b.inStage(rest))
	case "COPY":
		b.copy(words[:len(words)-1], b.inStage(words[len(words)-1]))
	case "USER", "VOLUME", "ENTRYPOINT", "CMD": // only an engine can apply these
	default:
		b.Fatalf("this test cannot run %s", line)
	}
}

func (b *imageBuild) copy(sources []string, target string) {
	from := b.context
	if stage, ok := strings.CutPrefix(sources[0], "--from="); ok {
		from = filepath.Join(b.top, stage)
		sources = sources[1:]
	}
	for _, source := range sources {
		b.run("mkdir -p " + filepath.Dir(target) + " && cp -R " + from + "/" + source + " " + target)
	}
}

// lines returns the lines of a file in deploy/docker, without comments.
func (b *imageBuild) lines(name string) []string {
	text, err := os.ReadFile(testenv.File(b, "deploy/docker/"+name))
	if err != nil {
		b.Fatal(err)
	}
	return regexp.MustCompile(`(?m)^[^#\n].*`).FindAllString(string(text), -1)
}

// The program and the SDK come from the last commit, and not from the working tree.
func TestTheDockerfilesStepsBuildAWorkingApplication(t *testing.T) {
	t.Parallel()
	testenv.Slow(t)
	needPika(t)
	b := &imageBuild{T: t, top: instance.Setup{}.Write(t).Dir, context: t.TempDir()}
	b.dir = b.context
	b.run("cp '" + testenv.File(t, "test/e2e/testdata/docker") + "'/*.py '" + testenv.File(t, "deploy/docker/.dockerignore") + `' .
		echo pika >requirements.txt
		mkdir -p magne-data .venv .git shop/magne-data
		touch .env shop/.env.local shop/tls.key
		chmod 600 tasks.py`)
	for _, pattern := range b.lines(".dockerignore") {
		name, ok := strings.CutPrefix(pattern, "**/")
		if !ok {
			t.Fatalf("this test cannot apply the pattern %s", pattern)
		}
		b.run("find . -name '" + name + "' -prune -exec rm -r {} +")
	}
	for _, line := range b.lines("Dockerfile") {
		b.step(line)
	}

	var files []string
	err := fs.WalkDir(os.DirFS(b.dir), ".", func(path string, _ fs.DirEntry, err error) error {
		files = append(files, path)
		return err
	})
	if got, want := strings.Join(files, " "), ". .dockerignore app.py requirements.txt shop tasks.py"; err != nil || got != want {
		t.Errorf("got the files %s, %v, want %s", got, err, want)
	}
	if got := b.run("find . ! -perm -o+r"); got != "" {
		t.Errorf("got files that the container's user cannot read: %s", got)
	}
	b.env = append(b.env, "MAGNE_BROKER_EMBEDDED_LISTEN="+instance.FreeAddress(t), "MAGNE_CONTROL_WEB_LISTEN="+instance.FreeAddress(t))
	worker := b.start("exec magne-actors run tasks:worker --workers 1")
	worker.Says(`"msg":"consuming","pool":"work"`)
	const request = `import app, asyncio; asyncio.run(app.app({"type": "http"}, None, lambda reply: asyncio.to_thread(print, reply)))`
	instance.Contains(t, b.run("python3 -c '"+request+"'"), "sales.csv")
	worker.Stop()
}
