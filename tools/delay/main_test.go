//go:build linux

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

func TestSites(t *testing.T) {
	site := regexp.MustCompile(`;?inject_\.\w+\(0x\w+, "a.go:3:(\w+)"(\);|, )`)
	for code, want := range map[string]string{
		`x = now.Add(limit)`:              `x = now.Add(limit)`,
		`n.Add(1); c <- x`:                `[before]n.Add(1)[after]; c <- x[after]`,
		`defer mu.Unlock()`:               `defer [deferred]defer mu.Unlock()`,
		`panic(ctx.Err())`:                `[before]panic(ctx.Err())`,
		`go func() { f() }()`:             `[before]go func() {[start] f() }()[after]`,
		`select { case <-c: f() }`:        `[before]select { case <-c:[case] f() }`,
		`if a.Load() && b { f() }`:        `[before]if [read]a.Load()) && b {[then] f() }`,
		`switch { case a.Load(): <-c }`:   `switch { case a.Load(): [before]<-c[after] }`,
		`for range 2 { return <-c + 1 }`:  `for range 2 { [before]return <-c + 1 }`,
		`f(func() { x = now.Add(wait) })`: `f(func() { x = now.Add(wait) })`,
	} {
		text, err := instrument("a.go", "package a\nfunc f() {\n"+code+"\n}")
		if err != nil {
			t.Fatal(err)
		}
		if got := site.ReplaceAllString(strings.Split(text, "\n")[2], "[$1]"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// program prints how long it takes to cancel a context that has a child, and a line number.
const program = `package main

import ("context"; "fmt"; "runtime"; "time")

func main() {
	parent, cancel := context.WithCancel(context.Background())
	context.AfterFunc(parent, func() {})
	start := time.Now()
	cancel()
	_, _, line, _ := runtime.Caller(0)
	fmt.Print(time.Since(start), " in line ", line)
}
`

func TestAProgramIsDelayedAndKeepsItsLineNumbers(t *testing.T) {
	root, dir := t.TempDir(), t.TempDir()
	module := "module " + strings.TrimSuffix(injectPath, "/"+injectDir) + "\ngo 1.26\n"
	for name, text := range map[string]string{"go.mod": module, "main.go": program} {
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := run(root, dir); err != nil {
		t.Fatal(err)
	}
	build := exec.CommandContext(t.Context(), "go", "-C", root, "build", "-overlay", filepath.Join(dir, "overlay.json"), "-o", "program")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	for setting, want := range map[string]time.Duration{
		"DELAY_ONLY=main.go:9:after": 100 * time.Millisecond,
		"DELAY_ONLY=context":         100 * time.Millisecond,
		"DELAY_PERCENT=100":          time.Millisecond,
	} {
		cmd := exec.CommandContext(t.Context(), filepath.Join(root, "program"))
		cmd.Env = []string{"DELAY_SEED=1", "DELAY_MAX=100ms", "DELAY_PERIOD=1h", setting}
		out, err := cmd.CombinedOutput()
		took, line, _ := strings.Cut(string(out), " in line ")
		if got, _ := time.ParseDuration(took); err != nil || got < want || line != "10" {
			t.Errorf("%s: got %q and the error %v, want at least %v in line 10", setting, out, err, want)
		}
	}
}
