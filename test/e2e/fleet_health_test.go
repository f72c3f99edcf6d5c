package e2e_test

import (
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestWarningsOfAnotherInstance: tasks fail on one instance, and the other one shows that in its
// Fleet view and in status --all.
func TestWarningsOfAnotherInstance(t *testing.T) {
	t.Parallel()
	url := instance.StartBroker(t).URL
	calm := instance.Start(t, instance.Setup{URL: url, Top: "fleet: {name: calm}", Pools: "p: {tasks: {echo: {builtin: echo}}}"})
	failing := instance.Start(t, instance.Setup{URL: url, Top: "fleet: {name: failing}", Pools: "mail: {retry: {initial: 10m, max: 1h}, tasks: {fail: {builtin: fail}}}"})
	failing.PublishTo("mail", 5, "fail", "the server is down")

	testenv.Eventually(t, "status --all shows the warning", func() (bool, any) {
		r := instance.Command(t, nil, "status", "--all", "-c", calm.Config)
		return r.Code == 0 && strings.Contains(r.Stdout, "tasks_failing"), r.Stdout + r.Stderr
	})
	said(calm, 1, "status --all --strict", "1 warning", "the server is down", "Fix the cause")

	readPage := signInToUI(t, calm)
	var html string
	testenv.Eventually(t, "the Fleet view shows the warning", func() (bool, any) {
		html = readPage("fleet")
		return strings.Contains(html, "1 of 2 instances needs attention") && strings.Contains(html, "jobs failing"), html
	})
	instance.Contains(t, html, `title="The name of this instance">calm<`, "the server is down", "Fix the cause")
}
