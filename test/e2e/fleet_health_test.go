package e2e_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestWarningsOfAnotherInstance: tasks fail on one instance, and the other one shows that in its
// Fleet view and in status --all.
func TestWarningsOfAnotherInstance(t *testing.T) {
	t.Parallel()
	url, web := instance.StartBroker(t).URL, instance.FreeAddress(t)
	calm := instance.Start(t, instance.Setup{URL: url, Top: "fleet: {name: calm}", Pools: "p: {tasks: {echo: {builtin: echo}}}", Env: []string{"MAGNE_CONTROL_WEB_LISTEN=" + web}})
	failing := instance.Start(t, instance.Setup{URL: url, Top: "fleet: {name: failing}", Pools: "mail: {retry: {initial: 10m, max: 1h}, tasks: {fail: {builtin: fail}}}"})
	failing.PublishTo("mail", 5, "fail", "the server is down")

	testenv.Eventually(t, "status --all shows the warning", func() (bool, any) {
		r := instance.Command(t, nil, "status", "--all", "-c", calm.Config)
		return r.Code == 0 && strings.Contains(r.Stdout, "tasks_failing"), r.Stdout + r.Stderr
	})
	said(calm, 1, "status --all --strict", "1 warning", "the server is down", "Fix the cause")

	var html string
	testenv.Eventually(t, "the Fleet view shows the warning", func() (bool, any) {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+web+"/ui/fleet", nil)
		response, err := (&http.Client{Timeout: testenv.Timeout}).Do(request)
		if err != nil {
			return false, err
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		html = string(body)
		return strings.Contains(html, "1 of 2 instances needs attention") && strings.Contains(html, "jobs failing"), html
	})
	instance.Contains(t, html, `title="The name of this instance">calm<`, "the server is down", "Fix the cause")
}
