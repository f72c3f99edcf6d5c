package e2e_test

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/browser"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

var pageCost = flag.Duration("page-cost", 0, "measure what the page costs, with it closed and open for this `time` each")

// TestPageCost prints the cost of the web UI, and checks that the web UI shows all workers.
func TestPageCost(t *testing.T) {
	if *pageCost == 0 {
		t.Skip("run by hand: pass -page-cost 1m")
	}
	b := browser.Start(t)
	for _, size := range []struct {
		workers, letters int
		says             string
	}{{8, 100, "100 dead letters"}, {10_000, 100_000, "100,000 dead letters"}} {
		web := instance.FreeAddress(t)
		a := instance.Start(t, instance.Setup{
			Pools: fmt.Sprintf("p: {workers: %d, watermarks: {high: 1000}, tasks: {fail: {builtin: fail}}}", size.workers),
			Env:   []string{"MAGNE_CONTROL_WEB_LISTEN=" + web, "MAGNE_CONTROL_TOKEN=" + pageToken}, Args: []string{"--log-level", "error"}, HTTP: true,
		})
		a.PublishTo("p", 1, "fail", "--in", "1h") // so that there are delay queues to count
		a.PublishTo("p", size.letters, "fail", "no", "discard")
		a.Settled("p", size.letters)
		closed := busyShare(a)
		b.Open("http://" + web + "/ui/")
		b.Eval(`document.querySelector("[name=token]").focus()`)
		b.Press(pageToken + browser.Enter)
		b.Sees("Sign out")
		pools, pool := firstPaint(t, b, "http://"+web+"/ui/"), firstPaint(t, b, "http://"+web+"/ui/pool?name=p")
		html := b.Eval(`Math.round(performance.getEntriesByType("navigation").map((n) => n.responseEnd - n.requestStart)[0])`)
		open := busyShare(a)
		begin := time.Now()
		b.Click("Dead letters")
		b.Sees(size.says)
		t.Logf("%d workers: first paint %.0f ms, of one pool %.0f ms (its HTML %s ms); CPU %.2f %% closed, %.2f %% open; %s shown in %v",
			size.workers, pools, pool, html, closed, open, size.says, time.Since(begin).Round(10*time.Millisecond))
		b.Open("about:blank")
		a.Kill()
	}
}

// firstPaint is the median of nine, in milliseconds.
func firstPaint(t *testing.T, b *browser.Browser, url string) float64 {
	times := make([]float64, 9)
	for i := range times {
		b.Open(url)
		testenv.Eventually(t, "it is painted", func() (bool, any) {
			var err error
			times[i], err = strconv.ParseFloat(b.Eval(`performance.getEntriesByName("first-contentful-paint")[0]?.startTime`), 64)
			return err == nil, err
		})
	}
	slices.Sort(times)
	return times[len(times)/2]
}

// busyShare is how much of a core the instance uses, in percent.
func busyShare(a *instance.App) float64 {
	used := func() float64 {
		_, figures := a.Get("/metrics")
		seconds, _ := strconv.ParseFloat(regexp.MustCompile(`(?m)^process_cpu_seconds_total (\S+)`).FindStringSubmatch(figures)[1], 64)
		return seconds
	}
	before := used()
	<-time.After(*pageCost)
	return 100 * (used() - before) / pageCost.Seconds()
}
