package term

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/magne-actors/magne-actors/internal/version"
)

// Build is the JSON output of the command version.
type Build struct {
	Version  string `json:"version"`
	Commit   string `json:"commit,omitempty"`
	Modified bool   `json:"modified,omitempty"` // built from files that were not committed
	Go       string `json:"go"`
	OS       string `json:"os"`
	Arch     string `json:"arch"`
}

// BuildOf extracts the version and commit from the build information. A test binary has no commit.
func BuildOf(info *debug.BuildInfo, ok bool) Build {
	b := Build{Version: version.Of(info), Go: runtime.Version(), OS: runtime.GOOS, Arch: runtime.GOARCH}
	if !ok {
		return b
	}
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			b.Commit = s.Value
		case "vcs.modified":
			b.Modified = s.Value == "true"
		}
	}
	return b
}

func (b Build) String() string {
	commit := ""
	if b.Commit != "" {
		commit = ", commit " + b.Commit
	}
	if b.Modified {
		commit += " (modified)"
	}
	return fmt.Sprintf("magne-actors %s%s, %s %s/%s", b.Version, commit, b.Go, b.OS, b.Arch)
}
