package workdir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestCodeFollowsTheLinkAndDataStays(t *testing.T) {
	root := Resolve(t.TempDir())
	release := filepath.Join(root, "releases/1")
	link := filepath.Join(root, "current")
	if err := errors.Join(os.MkdirAll(release+"/app", 0o700), os.Symlink("releases/1", link)); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct{ pwd, code, venv string }{
		"a shell in the link":    {link + "/app", link + "/app/tasks.py", link},
		"a service manager":      {"", link + "/app/tasks.py", link},
		"a shell in the release": {release + "/app", "tasks.py", release},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(link + "/app")
			t.Setenv("PWD", c.pwd)
			t.Setenv(Variable, "")
			t.Setenv("PATH", release+"/.venv/bin:"+release+"0/bin")
			Pin()
			data, _ := filepath.Abs("data")
			got := [3]string{Code("tasks.py"), data, os.Getenv("PATH")}
			if want := [3]string{c.code, release + "/app/data", c.venv + "/.venv/bin:" + release + "0/bin"}; got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

func TestAnOrdinaryLinkIsNoReleaseLink(t *testing.T) {
	root := t.TempDir()
	if err := errors.Join(os.Symlink("disk/home", root+"/home"), os.Symlink("v2", root+"/current")); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{"": "", root + "/home/shop": "", root + "/current/shop": root + "/current"} {
		if got, _ := Release(path); got != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}
