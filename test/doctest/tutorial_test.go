package doctest

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestTutorial follows docs/tutorial.md from the first block to the last, in an empty home.
func TestTutorial(t *testing.T) {
	w, rabbit := newEmbeddedWorld(t), newWorld(t)
	s := student{t: t, w: w, dir: w.tmp, web: instance.FreeAddress(t)}
	blocks := fences(t, "docs/tutorial.md")
	for i, f := range blocks {
		if f.word == "rabbitmq" {
			w.broker = []string{"MAGNE_BROKER_URL=" + rabbit.url, "MAGNE_STORE_URL=sqlite:jobs.db"}
			continue
		}
		s.step(blocks[i:])
	}
	s.awaitExit()
	if ready(t, rabbit, "magne.v1.dead.shop") != 0 { // fails too if the shop never reached RabbitMQ
		t.Error("got dead letters on RabbitMQ, want none")
	}
}

// savePrefix marks a block that the reader saves in the file whose name follows.
const savePrefix = "save:"

// student is a reader of the tutorial with two terminals.
type student struct {
	t       *testing.T
	w       *world
	dir     string // the working directory
	web     string // the address of the web UI
	output  string // what the last commands printed
	service *instance.Process
}

// step follows the first of the remaining blocks.
func (s *student) step(blocks []fence) {
	f := blocks[0]
	switch kind := f.lang + " " + f.word; {
	case kind == "sh ":
		s.mustRun(f)
	case kind == "sh until-output":
		s.repeat(f, blocks[1])
	case kind == "sh service":
		s.serve(f)
	case kind == "text output":
		if !matches(s.output, f.text) {
			s.t.Fatalf("%s:%d: got the output\n%s\nwant\n%s", f.file, f.line, s.output, f.text)
		}
	case kind == "text log":
		testenv.Eventually(s.t, "the log has "+f.text, func() (bool, any) {
			return matches(s.service.Stderr.String(), f.text), s.service.Stderr.Tail()
		})
	case strings.HasPrefix(f.word, savePrefix):
		s.save(strings.TrimPrefix(f.word, savePrefix), f.text)
	case f.lang == "diff":
		s.edit(f)
	default:
		s.t.Fatalf("%s:%d: no test handles a block of the kind %q", f.file, f.line, kind)
	}
}

// env has the python3 that can import Debian's pika first in PATH, after our programs.
func (s *student) env() []string {
	return append(s.w.env(), "HOME="+s.w.tmp, "PATH="+bin+":/usr/bin:"+os.Getenv("PATH"),
		"PYTHONPATH="+testenv.File(s.t, "sdk/python"), "PYTHONDONTWRITEBYTECODE=1", "MAGNE_CONTROL_WEB_LISTEN="+s.web)
}

// run runs the commands of a block, and keeps their output and the directory that they end in.
func (s *student) run(f fence) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), testenv.CommandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", f.text+"pwd >~/cwd")
	cmd.Dir, cmd.Env = s.dir, s.env()
	out, err := cmd.CombinedOutput()
	s.output = string(out)
	s.t.Logf("%s:%d:\n%s", f.file, f.line, out)
	if err == nil {
		s.dir = strings.TrimSpace(read(s.t, filepath.Join(s.w.tmp, "cwd")))
	}
	return err
}

func (s *student) mustRun(f fence) {
	if err := s.run(f); err != nil {
		s.t.Fatalf("%s:%d: %v", f.file, f.line, err)
	}
}

// repeat runs a block until it succeeds and prints what the next block shows, if that is output.
// A test types faster than a person, so it can be ahead of the instance.
func (s *student) repeat(f, next fence) {
	testenv.Eventually(s.t, f.text, func() (bool, any) {
		return s.run(f) == nil && (next.word != "output" || matches(s.output, next.text)), s.output
	})
}

func (s *student) serve(f fence) {
	if s.service != nil {
		s.awaitExit()
	}
	// Text is the log format on a terminal.
	cmd := exec.Command("bash", "-c", "exec "+strings.TrimSpace(f.text)+" -o text")
	cmd.Dir, cmd.Env = s.dir, s.env()
	s.service = instance.Follow(s.t, cmd)
	s.service.Says("control socket open")
}

func (s *student) awaitExit() {
	if code := s.service.Wait(); code != 0 {
		s.t.Fatalf("run: got exit status %d, want 0", code)
	}
}

func (s *student) save(name, text string) {
	if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

// edit applies a diff block to the file that it names.
func (s *student) edit(f fence) {
	var before, after strings.Builder
	for line := range strings.Lines(f.text) {
		if line[0] != '+' {
			before.WriteString(line[1:])
		}
		if line[0] != '-' {
			after.WriteString(line[1:])
		}
	}
	text := read(s.t, filepath.Join(s.dir, f.word))
	if strings.Count(text, before.String()) != 1 {
		s.t.Fatalf("%s:%d: want these lines once in %s:\n%s", f.file, f.line, f.word, &before)
	}
	s.save(f.word, strings.Replace(text, before.String(), after.String(), 1))
}

// matches reports whether each line of want occurs in got. "..." stands for any text in a line.
func matches(got, want string) bool {
	for line := range strings.Lines(want) {
		parts := strings.Split(line, "...")
		for i := range parts {
			parts[i] = regexp.QuoteMeta(strings.TrimSpace(parts[i]))
		}
		if !regexp.MustCompile(strings.Join(parts, ".*")).MatchString(got) {
			return false
		}
	}
	return true
}
