package version

import (
	"flag"
	"os"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the version into the SDKs and the README")

func TestSDKsHaveTheVersion(t *testing.T) {
	for file, pattern := range map[string]string{
		"sdk/python/magne_actors/_runtime/constants.py": `(?m)^__version__ = "(.*)"$`, // pyproject.toml reads it from there
		"sdk/node/worker/constants.js":                  `(?m)^const VERSION = '(.*)'$`,
		"sdk/node/package.json":                         `(?m)^  "version": "(.*)",$`,
		"sdk/sh/magne-worker.sh":                        `(?m)^magne_version=(.*)$`,
	} {
		checkVersion(t, file, pattern, Number)
	}
}

func TestReadmeHasTheVersions(t *testing.T) {
	latest := Number
	if strings.HasSuffix(Number, "-dev") {
		latest = regexp.MustCompile(`(?m)^## \[(\d.*?)\]`).FindStringSubmatch(read(t, "CHANGELOG.md"))[1]
	}
	checkVersion(t, "README.md", `This source tree is version (\S+),`, Number)
	checkVersion(t, "README.md", `\[latest release\]\(CHANGELOG\.md\) is (\S+)\.`, latest)
}

// checkVersion compares the pattern's group in a file with want. With -update, it writes want there.
func checkVersion(t *testing.T, file, pattern, want string) {
	t.Helper()
	text := read(t, file)
	at := regexp.MustCompile(pattern).FindStringSubmatchIndex(text)
	if at == nil {
		t.Fatalf("%s has no line that matches %s", file, pattern)
	}
	if *update {
		if err := os.WriteFile("../../"+file, []byte(text[:at[2]]+want+text[at[3]:]), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if got := text[at[2]:at[3]]; got != want {
		t.Errorf("%s: got version %s, want %s: run go test ./internal/version -update", file, got, want)
	}
}

func TestChangelogHasTheVersion(t *testing.T) {
	changelog := read(t, "CHANGELOG.md")
	next, unreleased := strings.CutSuffix(Number, "-dev")
	if listed := strings.Contains(changelog, "\n## ["+next+"]"); listed == unreleased {
		t.Errorf("the version is %s, and CHANGELOG.md has a section for %s: got %v, want %v", Number, next, listed, !listed)
	}
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile("../../" + file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestOf(t *testing.T) {
	program := func(v string) *debug.BuildInfo {
		return &debug.BuildInfo{Main: debug.Module{Path: module, Version: v}}
	}
	application := func(v string, replace *debug.Module) *debug.BuildInfo {
		return &debug.BuildInfo{
			Main: debug.Module{Path: "example.com/shop", Version: "v9.0.0"},
			Deps: []*debug.Module{{Path: module, Version: v, Replace: replace}},
		}
	}
	for _, tt := range []struct {
		name string
		info *debug.BuildInfo
		want string
	}{
		{"no build information", nil, "v" + Number},
		{"a checkout, built without git", program("(devel)"), "v" + Number},
		{"a checkout", program("v0.0.0-20261225205350-5559a8d01234"), "v" + Number + "+5559a8d01234"},
		{"a modified checkout after a tag", program("v0.2.1-0.20261225205350-5559a8d01234+dirty"), "v" + Number + "+5559a8d01234"},
		{"a release", program("v1.2.3"), "v1.2.3"},
		{"an application", application("v1.2.3", nil), "v1.2.3"},
		{"an application that uses a checkout", application("v0.0.0-00010101000000-000000000000", &debug.Module{Path: "../magne-actors"}), "v" + Number},
	} {
		if got := Of(tt.info); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}
