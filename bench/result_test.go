package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/magne-actors/magne-actors/task/codec"
)

var rewrite = flag.Bool("rewrite", false, "write the golden files anew")

// golden compares got with a file in testdata.
func golden(t *testing.T, name, got string) {
	t.Helper()
	file := filepath.Join("testdata", name)
	if *rewrite {
		if err := os.WriteFile(file, []byte(got), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", name, diff)
	}
}

// measured returns made-up rows for the golden tests.
func measured(t *testing.T) []row {
	t.Helper()
	o, err := parse(nil, new(bytes.Buffer))
	if err != nil {
		t.Fatal(err)
	}
	raw := []sample{
		{Seconds: 2, ClientCPUSeconds: 0.6, BrokerCPUSeconds: new(1.0), PeakRSSMiB: 18, PeakInFlight: 50},
		{Seconds: 9, ClientCPUSeconds: 0.7, BrokerCPUSeconds: new(3.0), PeakRSSMiB: 19, PeakInFlight: 49},
		{Seconds: 1, ClientCPUSeconds: 0.5, BrokerCPUSeconds: new(2.0), PeakRSSMiB: 17, PeakInFlight: 50},
	}
	ours := []sample{
		{Seconds: 2.5, ClientCPUSeconds: 0.9, BrokerCPUSeconds: new(1.0), PeakRSSMiB: 60, PeakInFlight: 900, Pauses: 2},
		{Seconds: 2.4, ClientCPUSeconds: 0.8, BrokerCPUSeconds: new(1.0), PeakRSSMiB: 61, PeakInFlight: 1000, Pauses: 1},
	}
	rows := []row{summarize(o, systemRaw, raw), summarize(o, systemActors, ours)}
	for i := range rows {
		rows[i].Broker, rows[i].Go, rows[i].CPUs = "RabbitMQ 3.10.8", "go1.26.8", 2
	}
	relate(rows)
	return rows
}

// TestRelateToPlain: the ratios are those of the rounds, which a slow one does not
// distort.
func TestRelateToPlain(t *testing.T) {
	o, err := parse([]string{"-vs", "plain", "-n", "1000"}, new(bytes.Buffer))
	if err != nil || o.runs != plainRuns {
		t.Fatalf("%v, %d runs", err, o.runs)
	}
	if first, second := o.byRound(0), o.byRound(1); first[0] != systemPlain || second[0] != systemSpool {
		t.Errorf("rounds: %v, %v", first, second)
	}
	round := func(seconds ...float64) (all []sample) {
		for _, s := range seconds {
			all = append(all, sample{Seconds: s, ClientCPUSeconds: s / 2, PeakRSSMiB: 20})
		}
		return all
	}
	rows := []row{summarize(o, systemPlain, round(1, 9, 2)), summarize(o, systemRetries, round(1.25, 9, 2.5))}
	relate(rows)
	if *rows[0].RatioToPlain != 1 || *rows[1].RatioToPlain != 0.8 || *rows[1].CPURatioToPlain != 1.25 {
		t.Errorf("got %v, %v and %v, want 1, 0.8 and 1.25", *rows[0].RatioToPlain, *rows[1].RatioToPlain, *rows[1].CPURatioToPlain)
	}
	var out bytes.Buffer
	if err := table(&out, rows); err != nil {
		t.Fatal(err)
	}
	golden(t, "plain.txt", out.String())
}

func TestTable(t *testing.T) {
	var noop bytes.Buffer
	if err := table(&noop, measured(t)); err != nil {
		t.Fatal(err)
	}
	golden(t, "noop.txt", noop.String())
}

// The names are those of contract.md; scripts read them.
func TestJSON(t *testing.T) {
	var got bytes.Buffer
	enc := json.NewEncoder(&got)
	for _, r := range measured(t) {
		if err := enc.Encode(r); err != nil {
			t.Fatal(err)
		}
	}
	golden(t, "noop.jsonl", got.String())
	var fields map[string]any
	if err := json.Unmarshal(got.Bytes()[:bytes.IndexByte(got.Bytes(), '\n')], &fields); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{
		"system", "scenario", "n", "seconds", "msgs_per_s", "client_cpu_us_per_msg", "peak_rss_mib", "peak_in_flight", "ratio_to_raw",
	} {
		if _, ok := fields[name]; !ok {
			t.Errorf("no field %q", name)
		}
	}
}

func TestRelateWithoutRaw(t *testing.T) {
	rows := []row{{System: systemActors, MsgsPerS: 5}}
	relate(rows)
	if rows[0].RatioToRaw != nil || rows[0].CPURatioToRaw != nil {
		t.Error("a ratio to something that was not measured")
	}
}

func TestViolations(t *testing.T) {
	for _, c := range []struct {
		name string
		row  row
		want string
	}{
		{"at high", row{System: systemActors, High: 10, PeakInFlight: 10}, ""},
		{"above high", row{System: systemActors, High: 10, PeakInFlight: 11}, "11 deliveries were in flight, high is 10"},
		{"raw has no high", row{System: systemRaw, High: 10, PeakInFlight: 11}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := ""
			if err := c.row.violations(); err != nil {
				got = err.Error()
			}
			if got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestMedian(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		values := rapid.SliceOfN(rapid.Float64Range(-1e6, 1e6), 1, 20).Draw(t, "values")
		got := median(values, func(v float64) float64 { return v })
		below, above := 0, 0
		for _, v := range values {
			if v < got {
				below++
			}
			if v > got {
				above++
			}
		}
		if half := len(values) / 2; below > half || above > half {
			t.Errorf("median %v of %v: %d are below and %d above", got, values, below, above)
		}
		if len(values)%2 == 1 && !slices.Contains(values, got) {
			t.Errorf("median %v is not one of %v", got, values)
		}
	})
}

func TestParseHWM(t *testing.T) {
	got, err := parseHWM("Name:\tbench\nVmPeak:\t  999 kB\nVmHWM:\t   1234 kB\nVmRSS:\t 1 kB\n")
	if err != nil || got != 1234<<10 {
		t.Errorf("got %d, %v, want %d", got, err, 1234<<10)
	}
	for _, status := range []string{"", "VmHWM:\tmuch kB\n"} {
		if _, err := parseHWM(status); err == nil {
			t.Errorf("%q: no error", status)
		}
	}
}

func TestOptions(t *testing.T) {
	for _, c := range []struct {
		args            string
		n, runs         int
		high, low       int
		systems, errors string
	}{
		{args: "noop", n: 100_000, runs: 3, high: 1000, low: 500, systems: "raw magne-actors"},
		{args: "noop -high 7", n: 100_000, runs: 3, high: 7, low: 4, systems: "raw magne-actors"},
		{args: "noop -low 400 -vs none", n: 100_000, runs: 3, high: 1000, low: 400, systems: "magne-actors"},
		{args: "noop --smoke", n: 2000, runs: 1, high: 1000, low: 500, systems: "raw magne-actors"},
		{args: "noop --smoke -n 5 -runs 2", n: 5, runs: 2, high: 1000, low: 500, systems: "raw magne-actors"},
		{args: "noop -high 1", n: 100_000, runs: 3, high: 1, low: 0, systems: "raw magne-actors"},
		{args: "noop extra", errors: `unexpected argument "extra"`},
		{args: "noop -n 0 -vs celery", errors: "-n 0: want at least 1\n-vs \"celery\": want raw, plain or none"},
		{args: "noop -high 5 -low 5", errors: "-low 5: want less than -high (5)"},
		{args: "noop -x", errors: "not defined: -x"},
	} {
		t.Run(c.args, func(t *testing.T) {
			o, err := parse(strings.Fields(c.args)[1:], new(bytes.Buffer))
			if c.errors != "" {
				if err == nil || !strings.Contains(err.Error(), c.errors) {
					t.Fatalf("got %v, want %q", err, c.errors)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if o.n != c.n || o.runs != c.runs || o.high != c.high || o.low != c.low || strings.Join(o.systems(), " ") != c.systems {
				t.Errorf("got n %d runs %d high %d low %d %v, want %+v", o.n, o.runs, o.high, o.low, o.systems(), c)
			}
		})
	}
}

func TestUsage(t *testing.T) {
	for args, want := range map[string]string{"-h": "usage: go run ./bench SCENARIO", "noop -h": "high watermark"} {
		var out, errOut bytes.Buffer
		if code := run(t.Context(), strings.Fields(args), &out, &errOut); code != exitOK || !strings.Contains(errOut.String(), want) {
			t.Errorf("%v: exit status %d, stderr %q", args, code, &errOut)
		}
	}
}

func TestNoopMessageHas100Bytes(t *testing.T) {
	for _, i := range []int{0, 99_999_999} {
		raw, err := codec.JSON{}.Encode(noopMessage(i))
		if err != nil {
			t.Fatal(err)
		}
		if len(raw.Body) != noopBody {
			t.Errorf("message %d: %d bytes, want %d: %s", i, len(raw.Body), noopBody, raw.Body)
		}
		if m, err := (codec.JSON{}).Decode(raw); err != nil || m.Name != "noop" {
			t.Errorf("message %d: decoded as %v, %v", i, m, err)
		}
	}
}

func TestProgress(t *testing.T) {
	var plain, terminal bytes.Buffer
	p := &progress{out: &plain}
	p.startPhase("filling %s", "q")
	p.count("filling", 5, 10) // too soon after the last line
	p.clear()
	if got, want := plain.String(), "filling q\n"; got != want {
		t.Errorf("plain: got %q, want %q", got, want)
	}
	p = &progress{out: &terminal, terminal: true}
	p.startPhase("filling")
	p.count("filling", 5, 10)
	p.clear()
	want := "\r\x1b[Kfilling\r\x1b[Kfilling: 5 of 10 after 0.0 s\r\x1b[K"
	if got := terminal.String(); got != want {
		t.Errorf("terminal: got %q, want %q", got, want)
	}
}
