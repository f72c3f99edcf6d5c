package combination

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func TestMain(m *testing.M) {
	if os.Getenv("MAGNE_PROTO") == "" {
		os.Exit(instance.Main(m))
	} else if err := serveGoWorker(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// shortRun has the seeds that run by default. Seed 23741 has Node.js workers with tasks in their pipes,
// in seed 161 a throttle limits the prefetch, seed 14 undoes early claims, and the last two have faults of the broker.
func shortRun() []uint64 {
	return []uint64{1559, 2249, 324, 8072, 93, 2870, 23741, 161, 14, 1326, 1338}
}

// seeds returns the seeds that the environment selects.
func seeds(t *testing.T) []uint64 {
	t.Helper()
	text, n := os.Getenv("MAGNE_COMBINATION_SEEDS"), uint64(len(shortRun()))
	if text == "" && os.Getenv(testenv.SeedVariable) == "" {
		return shortRun()
	}
	if text != "" {
		var err error
		if n, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("MAGNE_COMBINATION_SEEDS=%s: want a number", text)
		}
	}
	var list []uint64
	with := strings.FieldsFunc(os.Getenv("MAGNE_COMBINATION_WITH"), func(r rune) bool { return r == ',' })
	for seed, skipped := testenv.Seed(), 0; uint64(len(list)) < n; seed++ {
		if count(with, generate(seed).has) == len(with) {
			list, skipped = append(list, seed), 0
			continue
		}
		skipped++
		if skipped == 10_000 {
			t.Fatalf("MAGNE_COMBINATION_WITH: no seed has all of the features %q", with)
		}
	}
	return list
}

func TestCombinations(t *testing.T) {
	testenv.Integration(t)
	monitor, hosts := &loadMonitor{}, &virtualHosts{}
	go monitor.run(t.Context())
	for _, seed := range seeds(t) {
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			t.Parallel()
			s := generate(seed)
			t.Cleanup(func() {
				if t.Failed() || testing.Verbose() {
					t.Logf("seed %d\n%v\nTo repeat it and keep the journal and the logs:\n%s", seed, s, repeatCommand(seed))
				}
			})
			report(t, check(s, newDriver(newCluster(t, s, hosts), monitor).play()))
		})
	}
}

func repeatCommand(seed uint64) string {
	var command strings.Builder
	for _, name := range []string{"MAGNE_TEST_RABBITMQ", "MAGNE_COMBINATION_PROGRAM", "MAGNE_COMBINATION_SDK"} {
		if value := os.Getenv(name); value != "" {
			fmt.Fprintf(&command, "%s=%q ", name, value)
		}
	}
	fmt.Fprintf(&command, "MAGNE_TEST_SEED=%d MAGNE_COMBINATION_SEEDS=1 go -C test test ./combination -run TestCombinations -count 1 -v -artifacts", seed)
	if instance.Race {
		command.WriteString(" -race")
	}
	return command.String()
}

// report prints the first violations of each rule.
func report(t *testing.T, violations []violation) {
	t.Helper()
	const shown = 4
	seen := map[string]int{}
	for _, v := range violations {
		seen[v.rule]++
		if seen[v.rule] <= shown {
			t.Errorf("rule %s: %s", v.rule, v.text)
		}
	}
	for rule, n := range seen {
		if n > shown {
			t.Errorf("rule %s: %d more violations", rule, n-shown)
		}
	}
}

func TestShortRunCoversEveryFeature(t *testing.T) {
	var covered []string
	for _, seed := range shortRun() {
		covered = append(covered, generate(seed).features...)
	}
	for _, f := range features() {
		if slices.Contains(covered, f.name) {
			continue
		}
		advice := "no seed below 1000 has it: check its needs and excludes"
		for seed := range uint64(1000) {
			if generate(seed).has(f.name) {
				advice = fmt.Sprintf("add seed %d to shortRun", seed)
				break
			}
		}
		t.Errorf("no seed of the short run has the feature %q; %s", f.name, advice)
	}
}
