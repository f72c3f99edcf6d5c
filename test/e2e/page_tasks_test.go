package e2e_test

import (
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/browser"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func TestCountsOfTasksLeadToTheirJobs(t *testing.T) {
	t.Parallel()
	a := instance.Start(t, instance.Setup{Env: []string{"TZ=Asia/Kolkata"}, Pools: `work: {store: true, retry: {initial: 1h, max: 1h, tasks: {once: {max_attempts: 1}}},
  tasks: {good: {builtin: echo}, once: {builtin: fail}, again: {builtin: fail}}}`})
	v := visit{Browser: browser.Start(t), t: t, app: a}
	ui := v.openUI()
	defer ui.Stop()
	for _, c := range []struct{ task, state, jobs string }{{"good", "done", "5"}, {"once", "failed", "3"}, {"again", "retrying", "2"}} {
		a.Look(0, "publish", "-n", c.jobs, c.task)
		awaitCount := func(expression string) {
			testenv.Eventually(t, expression+" is "+c.jobs, func() (bool, any) {
				return v.Eval(expression) == c.jobs, v.Eval("document.body.innerText")
			})
		}
		link := "document.querySelector('#task-" + c.task + " [data-unit=" + c.state + "] a')"
		awaitCount(link + "?.textContent")
		v.Open(v.Eval(link + ".href"))
		awaitCount("document.querySelectorAll('.jobs .call').length")
		v.Click("Pools")
	}
}
