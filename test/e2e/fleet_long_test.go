package e2e_test

import (
	"flag"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/Shopify/toxiproxy/v2"
	"github.com/rs/zerolog"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

var fleetFor = flag.Duration("fleet", 0, "how long TestFleetUnderFaults and TestFleetIdle run")

// fleetMember is an instance with a network of its own.
type fleetMember struct {
	*instance.App
	setup   instance.Setup
	network *toxiproxy.Proxy
	mended  time.Time
}

func startFleet(t *testing.T, every string) (*instance.Queues, []*fleetMember) {
	t.Helper()
	if *fleetFor == 0 {
		t.Skip("run by hand: pass -fleet 10m")
	}
	t.Parallel()
	r := instance.Dial(t, testenv.Private(t, testenv.Options{}).URL)
	r.Declare("fired", nil)
	var all []*fleetMember
	for _, name := range []string{"a", "b", "c"} {
		u, _ := url.Parse(r.URL)
		m := &fleetMember{network: toxiproxy.NewProxy(toxiproxy.NewServer(toxiproxy.NewMetricsContainer(nil), zerolog.Nop()), name, "127.0.0.1:0", u.Host)}
		if err := m.network.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(m.network.Stop)
		u.Host = m.network.Listen
		m.setup = instance.Setup{
			URL: u.String(), Pools: "p: {tasks: {hello: {builtin: echo}}}",
			Top: fmt.Sprintf("fleet: {name: %s}\nschedules: {tick: {every: %s, queue: fired}}", name, every),
		}
		m.App = instance.Start(t, m.setup)
		all = append(all, m)
	}
	return r, all
}

// hurt injects the nth fault. A lasting fault is removed either before or after the broker has noticed it.
func (m *fleetMember) hurt(t *testing.T, n int) (what string) {
	t.Helper()
	long := 2*time.Second + time.Duration(seeded.Int64N(int64(16*time.Second)))
	switch n % 4 {
	case 0:
		m.Kill()
		m.Again(t, m.setup)
		return "killed"
	case 1:
		m.Stop()
		m.Again(t, m.setup)
		return "stopped"
	case 2:
		what = "frozen"
		if err := testenv.Freeze(m.Cmd.Process); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(long, func() { testenv.Thaw(m.Cmd.Process) })
	default:
		what = "cut off"
		for _, stream := range []string{"upstream", "downstream"} {
			if _, err := m.network.Toxics.AddToxicJson(strings.NewReader(`{"type":"timeout","stream":"` + stream + `"}`)); err != nil {
				t.Fatal(err)
			}
		}
		time.AfterFunc(long, func() { m.network.Toxics.ResetToxics(t.Context()) })
	}
	m.mended = time.Now().Add(long + time.Second)
	return what
}

// TestFleetUnderFaults: three processes on RabbitMQ, a schedule each second, and every 10 s a
// fault of the leader, unless the last one is still being noticed.
func TestFleetUnderFaults(t *testing.T) {
	r, members := startFleet(t, "1s")
	begin, faults, leaders, n := time.Now().Truncate(time.Second), map[string]int{}, map[time.Time]bool{}, 0
	for at := 10 * time.Second; at <= *fleetFor; at += 10 * time.Second {
		<-time.After(time.Until(begin.Add(at + time.Duration(seeded.Int64N(int64(2*time.Millisecond)))))) // while it fires
		for _, m := range members {
			if time.Now().Before(m.mended) {
				continue
			}
			if s, _ := (control.Client{Socket: m.Socket}).Fleet(t.Context()); s != nil && s.Leads() {
				faults[m.hurt(t, n)]++
				leaders[s.Since], n = true, n+1
				break
			}
		}
	}
	<-time.After(30 * time.Second)
	sent, doubles := map[string]string{}, 0
	for _, d := range r.Drain("fired") {
		if first, double := sent[d.MessageId]; double {
			doubles++
			if first != string(d.Body) {
				t.Errorf("a double is %s, want %s", d.Body, first)
			}
		}
		sent[d.MessageId] = string(d.Body)
	}
	for at := time.Second; at <= *fleetFor+20*time.Second; at += time.Second {
		if id := "schedule/tick/" + begin.Add(at).UTC().Format(time.RFC3339); sent[id] == "" {
			t.Errorf("%s is missing", id)
		}
	}
	t.Logf("%d fires, %d doubles, %d leaders, faults %v", len(sent), doubles, len(leaders), faults)
	if doubles > n || len(faults) < 4 {
		t.Error("want at most a double for each fault, and faults of all four kinds")
	}
}

// TestFleetIdle counts the whole processes, and not only what the fleet adds to them.
func TestFleetIdle(t *testing.T) {
	_, members := startFleet(t, "24h")
	used := func() (sum time.Duration) {
		for _, m := range members {
			d, err := testenv.CPUTime(m.Cmd.Process.Pid)
			if err != nil {
				t.Fatal(err)
			}
			sum += d
		}
		return sum
	}
	before := used()
	<-time.After(*fleetFor)
	percent := 100 * float64(used()-before) / float64(*fleetFor)
	t.Logf("three idle instances together use %.2f %% of a core", percent)
	if percent >= 0.5 {
		t.Error("want less than 0.5 %")
	}
}
