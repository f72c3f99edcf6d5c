package metrics_test

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

const (
	rulesFile     = "../../../../deploy/prometheus/magne-actors.rules.yml"
	ruleTestsFile = "../../../../deploy/prometheus/magne-actors.rules.test.yml"
)

type rule struct {
	Alert, Expr         string
	Labels, Annotations map[string]string
}

// ruleTest is a case of `promtool test rules`.
type ruleTest struct {
	Name   string
	Input  []struct{ Series string } `yaml:"input_series"`
	Checks []struct {
		Firing []struct{ Labels string } `yaml:"exp_samples"`
	} `yaml:"promql_expr_test"`
}

func readYAML(t *testing.T, file string, into any) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err == nil {
		err = yaml.Unmarshal(text, into)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func readRules(t *testing.T) (all []rule, tests []ruleTest) {
	t.Helper()
	var rules struct{ Groups []struct{ Rules []rule } }
	var cases struct{ Tests []ruleTest }
	readYAML(t, rulesFile, &rules)
	readYAML(t, ruleTestsFile, &cases)
	for _, g := range rules.Groups {
		all = append(all, g.Rules...)
	}
	if len(all) == 0 || len(cases.Tests) == 0 {
		t.Fatalf("got %d rules and %d tests, want some of each", len(all), len(cases.Tests))
	}
	return all, cases.Tests
}

func TestAlertsWithPromtool(t *testing.T) {
	readRules(t) // so that go test does not reuse its result when the files change
	promtool(t, "test", "rules", ruleTestsFile)
}

func promtool(t *testing.T, args ...string) {
	t.Helper()
	testenv.Integration(t)
	program := testenv.PromtoolProgram()
	if program == "" {
		testenv.Missing(t, "promtool is not installed")
	}
	if out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput(); err != nil {
		t.Errorf("promtool %v: %v\n%s", args, err, out)
	}
}

// TestAlertsUseExistingMetrics also covers the series of the tests, or a rule could pass its test
// with a metric that no instance has.
func TestAlertsUseExistingMetrics(t *testing.T) {
	rules, tests := readRules(t)
	known := knownLabels()
	known["up"] = []string{"job", "instance"}
	for name, labels := range known {
		known[name] = append(slices.Clone(labels), "copy")
	}
	check := func(where, query string) {
		for _, name := range metricName.FindAllString(query, -1) {
			if known[name] == nil {
				t.Errorf("%s: there is no metric %s", where, name)
			}
		}
		checkSelectors(t, known, where, query)
	}
	for _, r := range rules {
		check(r.Alert, r.Expr)
	}
	for _, c := range tests {
		for _, input := range c.Input {
			check(c.Name, input.Series)
		}
	}
}

func TestAlertsUseDocumentedWarnings(t *testing.T) {
	rules, _ := readRules(t)
	manual, err := os.ReadFile("../../../../docs/reference/health.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range rules {
		for _, match := range regexp.MustCompile(`kind[=!~]+"([^"]*)"`).FindAllStringSubmatch(r.Expr, -1) {
			for kind := range strings.SplitSeq(match[1], "|") {
				if strings.Contains(r.Expr, "magne_warning") && !strings.Contains(string(manual), "`"+kind+"`") {
					t.Errorf("%s: docs/reference/health.md has no warning %s", r.Alert, kind)
				}
			}
		}
	}
}

func TestEachAlertIsTestedAndExplained(t *testing.T) {
	rules, tests := readRules(t)
	const guide = "../../../../docs/reference/health.md"
	manual, err := os.ReadFile(guide)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range rules {
		if r.Annotations["summary"] == "" || r.Annotations["description"] == "" || r.Labels["severity"] == "" {
			t.Errorf("%s: want a severity, a summary, and a description that says what to do", r.Alert)
		}
		if !strings.Contains(string(manual), "`"+r.Alert+"`") {
			t.Errorf("%s is not in %s", r.Alert, guide)
		}
		labels := firingLabels(tests, r.Alert)
		if labels == "" {
			t.Errorf("%s: want a test in which it fires at one time and not at another", r.Alert)
			continue
		}
		for _, used := range regexp.MustCompile(`\$labels\.(\w+)`).FindAllStringSubmatch(r.Annotations["summary"]+r.Annotations["description"], -1) {
			if !strings.Contains(labels, " "+used[1]+"=") {
				t.Errorf("%s: its text uses the label %s, which %s lacks", r.Alert, used[1], labels)
			}
		}
	}
}

// firingLabels returns the labels with which an alert fires, from a test that also has a time at
// which nothing fires. It returns "" if there is no such test.
func firingLabels(tests []ruleTest, alert string) string {
	for _, c := range tests {
		var labels string
		var quiet bool
		for _, check := range c.Checks {
			quiet = quiet || len(check.Firing) == 0
			for _, sample := range check.Firing {
				if strings.Contains(sample.Labels, `alertname="`+alert+`"`) {
					labels = sample.Labels
				}
			}
		}
		if quiet && labels != "" {
			return labels
		}
	}
	return ""
}
