package metrics_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

type object = map[string]any

func readText(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func writeText(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// evaluate lets promtool run checks of queries on these series.
func evaluate(t *testing.T, series, checks []object) {
	t.Helper()
	text, err := json.Marshal(object{"tests": []object{{"interval": "1m", "input_series": series, "promql_expr_test": checks}}})
	if err != nil {
		t.Fatal(err)
	}
	promtool(t, "test", "rules", writeText(t, t.TempDir(), "queries.yml", string(text)))
}

// gives is a check that a query has these results at a time.
func gives(query, at string, values ...float64) object {
	samples := []object{}
	for _, v := range values {
		samples = append(samples, object{"labels": "{}", "value": v})
	}
	return object{"expr": query, "eval_time": at, "exp_samples": samples}
}

// A stat panel shows the last value of its query, so a query without a result would show a dead instance as up.
// The other queries need only be valid.
func TestTheDashboardShowsZeroWhenTheLastInstanceIsGone(t *testing.T) {
	var board panel
	variables := strings.NewReplacer("$instance", ".*", "$pool", ".*", "$__rate_interval", "5m")
	if err := json.Unmarshal([]byte(variables.Replace(readText(t, dashboard))), &board); err != nil {
		t.Fatal(err)
	}
	var checks []object
	var visit func(panel)
	visit = func(p panel) {
		for _, target := range p.Targets {
			if p.Title == "Instances up" || p.Title == "Connected to the broker" {
				checks = append(checks, gives(target.Expr, "5m", 2))
			}
			if p.Type == "stat" {
				checks = append(checks, gives(target.Expr, "20m", 0))
			} else {
				checks = append(checks, gives("("+target.Expr+") > Inf", "20m"))
			}
		}
		for _, child := range p.Panels {
			visit(child)
		}
	}
	visit(board)
	var series []object
	for _, name := range []string{`magne_up{instance="a"}`, `magne_up{instance="b"}`, `magne_broker_up{instance="a"}`, `magne_broker_up{instance="b"}`} {
		series = append(series, object{"series": name, "values": "1x6 stale"})
	}
	evaluate(t, series, checks)
}

func TestPrometheusAcceptsTheSnippetsOfTheManual(t *testing.T) {
	guide := readText(t, "../../../../docs/metrics.md")
	dir := t.TempDir()
	_, configuration, _ := strings.Cut(guide, "```yml\n")
	configuration, _, _ = strings.Cut(configuration, "```")
	writeText(t, dir, filepath.Base(rulesFile), readText(t, rulesFile))
	promtool(t, "check", "config", writeText(t, dir, "prometheus.yml", configuration))

	_, adapter, found := strings.Cut(readText(t, "../../../../docs/kubernetes.md"), "metricsQuery: >-")
	adapter, _, _ = strings.Cut(adapter, "```")
	inTables := regexp.MustCompile("(?m)\\| `(.*)` \\|$").FindAllStringSubmatch(guide, -1)
	if !found || len(inTables) == 0 || configuration == "" {
		t.Fatal("the manual lacks the queries or the configuration")
	}
	queries := []string{strings.ReplaceAll(adapter, "<<.LabelMatchers>>", `namespace="jobs"`)}
	for _, match := range inTables {
		queries = append(queries, match[1])
	}
	known := knownLabels()
	var checks []object
	for _, query := range queries {
		checks = append(checks, gives(query, "0m"))
		for _, name := range metricName.FindAllString(query, -1) {
			if known[name] == nil {
				t.Errorf("%s: there is no metric %s", query, name)
			}
		}
	}
	evaluate(t, nil, checks)
}
