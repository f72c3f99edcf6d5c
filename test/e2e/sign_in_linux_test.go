package e2e_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/browser"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// Two unprivileged users, who need no entry in /etc/passwd.
const (
	serviceUID = 61001
	otherUID   = 61002
)

// startAs starts a program as a user.
func startAs(t *testing.T, uid uint32, dir string, env []string, program string, args ...string) *instance.Process {
	t.Helper()
	cmd := instance.Prepare(dir, program, args...)
	cmd.Env = instance.Environment(env...)
	cmd.SysProcAttr.Credential = &syscall.Credential{Uid: uid, Gid: uid}
	return instance.Follow(t, cmd)
}

const browseScript = `
import sys, urllib.error, urllib.request as web
try:
    page = web.build_opener(web.ProxyHandler({}), web.HTTPCookieProcessor()).open(sys.argv[1])
except urllib.error.HTTPError as refusal:
    page = refusal
print("status", page.status, page.headers, page.read().decode())
`

// browseAs follows a link as a user, with cookies, and returns the status, the headers and the page.
func browseAs(t *testing.T, uid uint32, link string) string {
	t.Helper()
	p := startAs(t, uid, "/", nil, testenv.Program(t, python), "-I", "-X", "utf8", "-c", browseScript, link)
	if code := p.Wait(); code != 0 {
		t.Fatalf("got exit status %d: %s", code, p.Stderr)
	}
	return p.Stdout.String()
}

// service is an instance that runs as serviceUID, and serves the web UI without a token.
type service struct {
	*instance.App
	program string
	web     string
}

func startService(t *testing.T) service {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("not applicable: only root can start a process as another user")
	}
	a := instance.Setup{Pools: "payroll: {tasks: {hello: {builtin: echo}}}"}.Write(t)
	s := service{a, filepath.Join(a.Dir, "magne-actors"), instance.FreeAddress(t)} // the user cannot reach the built program
	if err := errors.Join(os.Link(instance.Program(t), s.program), os.Chown(a.Dir, serviceUID, serviceUID), os.Chown(a.Config, serviceUID, serviceUID)); err != nil {
		t.Fatal(err)
	}
	a.Process = startAs(t, serviceUID, a.Dir, []string{"MAGNE_CONTROL_WEB_LISTEN=" + s.web, "XDG_CACHE_HOME=" + a.Dir}, s.program, "run")
	a.Healthy()
	return s
}

// ui runs that command as a user. It returns the link that it prints, and the one on the browser's command line.
func (s service) ui(t *testing.T, uid uint32) (printed, opened string) {
	t.Helper()
	script := filepath.Join(s.Dir, "browser")
	writeExecutable(t, script, "#!/bin/sh\necho \"$1\" >opened\n")
	p := startAs(t, uid, s.Dir, []string{"BROWSER=" + script}, s.program, "ui")
	testenv.Eventually(t, "ui starts the browser", func() (bool, any) {
		text, _ := os.ReadFile(filepath.Join(s.Dir, "opened")) // it may not exist yet
		opened = string(text)
		return strings.HasSuffix(opened, "\n"), p.Stderr
	})
	return printedLink(t, p), strings.TrimSpace(opened)
}

// writeExecutable leaves the writing to another process. A child of a parallel test could otherwise inherit
// the open file, which then cannot be executed.
func writeExecutable(t *testing.T, path, text string) {
	t.Helper()
	cmd := instance.Prepare("/", "sh", "-c", `cat >"$0" && chmod 755 "$0"`, path)
	cmd.Stdin = strings.NewReader(text)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func wantRefusal(t *testing.T, page, advice string) {
	t.Helper()
	instance.Contains(t, page, "status 401", advice)
	if strings.Contains(page, "payroll") || strings.Contains(page, "Set-Cookie") {
		t.Errorf("got %s\nwant no cookie and nothing about the instance", page)
	}
}

func TestAnotherUserGetsNothingFromTheWebUIOrTheBrowsersLink(t *testing.T) {
	t.Parallel()
	s := startService(t)
	page := browseAs(t, otherUID, "http://"+s.web+"/ui/")
	wantRefusal(t, page, "run <code>magne-actors ui</code>")
	if strings.Contains(page, s.Dir) {
		t.Errorf("got %s\nwant no path of the instance", page)
	}

	_, opened := s.ui(t, serviceUID)
	wantRefusal(t, browseAs(t, otherUID, opened), "Copy the address")
	instance.Contains(t, browseAs(t, serviceUID, opened), "status 200", "payroll")
	wantRefusal(t, browseAs(t, serviceUID, opened), "Copy the address")
}

// After sudo, the browser that was already open belongs to neither root nor the service.
func TestUIWithSudoLeadsToALinkThatWorks(t *testing.T) {
	t.Parallel()
	s := startService(t)
	printed, opened := s.ui(t, 0)
	wantRefusal(t, browseAs(t, otherUID, opened), "Copy the address that <code>magne-actors ui</code> has printed")
	instance.Contains(t, browseAs(t, otherUID, printed), "status 200", "payroll")
	instance.Contains(t, browseAs(t, 0, opened), "status 200", "payroll")
}

func TestBrowserSignsInWithItsLink(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := startService(t)
	b := browser.Start(t)
	b.Open("http://" + s.web + "/ui/")
	b.Sees("To open the web UI, run magne-actors ui", "control.token")
	_, opened := s.ui(t, 0)
	b.Open(opened)
	b.Sees("The pool payroll is healthy")
}
