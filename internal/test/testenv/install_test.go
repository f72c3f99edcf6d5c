package testenv

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// fakePrefix creates the folders by which a conda prefix with RabbitMQ is recognized.
func fakePrefix(t *testing.T, prefix, version string) string {
	t.Helper()
	if err := os.MkdirAll(filepath.Join(prefix, "lib/rabbitmq/plugins/rabbit-"+version), 0o700); err != nil {
		t.Fatal(err)
	}
	return prefix
}

func TestFindInstallation(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv(InstallVariable, "")
	fakePrefix(t, cachedPrefix(), "94.2.5")
	if in, _ := findInstallation(""); in.version == "94.2.5" {
		t.Error("an installation that is not complete was chosen")
	}
	if err := os.WriteFile(filepath.Join(cachedPrefix(), "complete"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	other := fakePrefix(t, t.TempDir(), "95.0.1")
	for _, c := range []struct {
		variable, series string
		want             Version
		wantErr          string
		skips            bool
	}{
		{want: "94.2.5"},
		{variable: "94.2", want: "94.2.5"},
		{variable: other, want: "95.0.1"},
		{variable: other, series: "94", want: "94.2.5"},
		{variable: "96", series: "94", want: "94.2.5"},
		{series: "9", wantErr: "not installed in version 9", skips: true},
		{variable: "96", wantErr: InstallVariable + "=96"},
		{variable: t.TempDir(), wantErr: "name a conda prefix"},
	} {
		t.Setenv(InstallVariable, c.variable)
		in, err := findInstallation(c.series)
		if in.version != c.want || (err == nil) != (c.wantErr == "") || errors.Is(err, ErrNotInstalled) != c.skips ||
			err != nil && !strings.Contains(err.Error(), c.wantErr) {
			t.Errorf("%+v: got %q, %v", c, in.version, err)
		}
	}
}
