package e2e_test

import (
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestTwoApplicationsWithTheSameNames: each application has a schedule cleanup for its own queue,
// and both define the schedule report, for one queue, and the throttle api.
func TestTwoApplicationsWithTheSameNames(t *testing.T) {
	t.Parallel()
	r := instance.Dial(t, instance.StartBroker(t).URL)
	r.Declare("reports", nil)
	start := func(name, every, rate string) *instance.App {
		a := instance.Start(t, instance.Setup{
			URL: r.URL, Pools: name + ": {throttle: api, tasks: {cleanup: {builtin: echo}}}",
			Top: "fleet: {name: " + name + "}\nthrottles: {api: {rate: " + rate + "}}\n" +
				"schedules: {cleanup: {every: 8760h}, report: {every: " + every + ", queue: reports}}",
		})
		testenv.Eventually(t, "the fleet has the schedule of "+name, func() (bool, any) {
			list := instance.Command(t, nil, "schedule", "list", "-o", "json", "-c", a.Config)
			return strings.Contains(list.Stdout, `"`+name+`"`), list.Stdout + list.Stderr
		})
		return a
	}
	shop, blog := start("shop", "1h", "2/s"), start("blog", "2h", "100/s")

	said(shop, 0, "schedule list", "cleanup@blog", "The definition of blog[", "That of shop[")
	said(shop, 2, "schedule trigger cleanup", "cleanup@shop or cleanup@blog")
	said(shop, 0, "schedule trigger cleanup@shop")
	said(shop, 0, "schedule trigger cleanup@blog")
	shop.Settled("shop", 1)
	blog.Settled("blog", 1)

	said(shop, 0, "schedule preview report", "does not fire as this file defines it", "blog[", "every 2h")
	said(shop, 0, "doctor", "warning (overruled): the schedule report", "warning (overruled): the throttle api is not 2/s", "100/s")
	for a, args := range map[*instance.App][]string{shop: {"schedule", "preview", "cleanup"}, blog: {"doctor"}} {
		if got := instance.Command(t, nil, append(args, "-c", a.Config)...); strings.Contains(got.Stdout+got.Stderr, "in force") {
			t.Errorf("%v: got %s%s, want no warning about a definition that is in force", args, got.Stdout, got.Stderr)
		}
	}
}
