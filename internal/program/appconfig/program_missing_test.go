package appconfig

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/supervisor"
)

// runningPools returns the pools of a file, in which PROGRAM stands for the keys of a program with that code.
func runningPools(t *testing.T, pools string, code mwp.Settings) (all []RunningPool) {
	t.Helper()
	pools = strings.ReplaceAll(pools, "PROGRAM", "program: 'tasks:worker'")
	f, err := config.Parse(strings.NewReader("version: 1\npools: {"+pools+"}"), "magne.yaml", nil)
	if err != nil {
		t.Fatal(err)
	}
	for i := range f.Pools {
		all = append(all, RunningPool{&f.Pools[i], code})
	}
	return all
}

// linesToAdd returns the name of each warning, and the YAML in its remedy.
func linesToAdd(all []supervisor.Warning) (lines []string) {
	for _, w := range all {
		for _, found := range regexp.MustCompile("`(\\w+: .*?)`").FindAllStringSubmatch(w.Remedy, -1) {
			lines = append(lines, w.Name+" needs "+found[1])
		}
	}
	return lines
}

func TestMissingSettings(t *testing.T) {
	urgent := mwp.Settings{Priorities: 5}
	large := mwp.Settings{MaxBody: 2 << 20}
	for _, c := range []struct {
		pools string
		code  mwp.Settings
		want  []string
	}{
		{"a: {PROGRAM}", mwp.Settings{}, nil},
		{"a: {PROGRAM}", mwp.Settings{Priorities: 5, MaxBody: 2 << 20}, []string{"a needs priorities: 5", "a needs max_body: 2097152B"}},
		{"a: {PROGRAM}, b: {PROGRAM, priorities: 4}", urgent, []string{"a needs priorities: 5", "b needs priorities: 5"}},
		{"a: {PROGRAM}, b: {PROGRAM, priorities: 5}", urgent, nil},
		{"a: {PROGRAM}, b: {program: 'other:worker', priorities: 5}", urgent, []string{"a needs priorities: 5"}},
		{"a: {PROGRAM, priorities: 9}", urgent, nil},
		{"a: {PROGRAM, declare: existing}", urgent, nil},
		{"a: {PROGRAM, queue_arguments: {x-queue-type: classic, x-max-priority: 5}}", urgent, nil},
		{"a: {PROGRAM, max_body: 2MiB}", large, nil},
		{"a: {PROGRAM}", mwp.Settings{MaxBody: 1000}, nil},
		{"a: {PROGRAM, priorities: 255, max_body: 128MiB}", mwp.Settings{Priorities: 300, MaxBody: 1 << 30}, nil},
	} {
		c.code.DefaultQueue = "a"
		warnings, notices := MissingSettings(runningPools(t, c.pools, c.code))
		if diff := cmp.Diff(c.want, linesToAdd(warnings)); diff != "" || notices != nil {
			t.Errorf("%s with %+v: got the notices %v, and (-want +got):\n%s", c.pools, c.code, notices, diff)
		}
	}
}

func TestAnInstanceWithoutTheDefaultQueueGetsOnlyANotice(t *testing.T) {
	warnings, notices := MissingSettings(runningPools(t, "bulk: {PROGRAM}", mwp.Settings{Priorities: 5, DefaultQueue: "mail"}))
	if len(warnings) > 0 || len(notices) != 1 {
		t.Errorf("got the warnings %v and the notices %v, want one notice", warnings, notices)
	}
}

func TestMissingOutboxes(t *testing.T) {
	type urls = map[string]string
	const shop = "postgres://app:secret@db/shop"
	const lineOfShop = `{url: "postgres://app@db/shop", send_to: ["*"]}`
	const lineOfVariable = `default needs outboxes: {default: {url: "${MAGNE_OUTBOX_URL}", send_to: ["*"]}}`
	for name, c := range map[string]struct {
		code     urls
		variable string
		file     urls
		want     []string
	}{
		"no outbox":                    {},
		"only in the code":             {code: urls{"default": shop}, want: []string{"default needs outboxes: {default: " + lineOfShop + "}"}},
		"only in the variable":         {variable: shop, want: []string{lineOfVariable}},
		"in both":                      {code: urls{"default": "sqlite:/a.db", "other": shop}, variable: shop, want: []string{lineOfVariable}},
		"in the file too":              {code: urls{"default": shop}, variable: shop, file: urls{"x": shop}},
		"another user and address":     {code: urls{"default": shop}, file: urls{"x": "postgresql://relay@10.0.0.1:6432/shop"}},
		"another name in PgBouncer":    {code: urls{"default": shop}, file: urls{"default": "postgres://app@pgbouncer/pooled"}},
		"a relative path":              {variable: "sqlite:./shop.db", file: urls{"x": "sqlite:/srv/shop.db"}},
		"the variable names a file":    {variable: "file:/run/secret", file: urls{"x": shop}},
		"an invalid variable":          {variable: "app:secret@db", want: []string{lineOfVariable}},
		"an invalid URL in the code":   {code: urls{"default": "app:secret@db"}},
		"the file has another":         {code: urls{"default": shop}, file: urls{"default": "sqlite:/a.db"}, want: []string{"default2 needs default2: " + lineOfShop}},
		"the file has one of 2 shards": {code: urls{"a": shop, "b": "postgres://app@db2/shop"}, file: urls{"x": "postgres://app@db2/shop"}, want: []string{"a needs a: " + lineOfShop}},
	} {
		relayed := map[string]config.Outbox{}
		for name, url := range c.file {
			relayed[name] = config.Outbox{URL: config.Secret(url)}
		}
		got := MissingOutboxes(runningPools(t, "a: {PROGRAM}, b: {PROGRAM}", mwp.Settings{Outboxes: c.code}), c.variable, relayed)
		if diff := cmp.Diff(c.want, linesToAdd(got)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
		if strings.Contains(fmt.Sprint(got), "secret") {
			t.Errorf("%s: got a password in %v", name, got)
		}
	}
}
