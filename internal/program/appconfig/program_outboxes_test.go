package appconfig

import (
	"maps"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/config"
)

func TestTheOutboxesOfTheCodeAreAddedUnlessTheFileHasThem(t *testing.T) {
	type urls = map[string]string
	const shop = "postgres://app:secret@db/shop"
	for name, c := range map[string]struct {
		code     urls
		variable string
		file     urls
		added    urls
	}{
		"no outbox":                    {},
		"only in the code":             {code: urls{"default": shop}, added: urls{"default": shop}},
		"only in the variable":         {variable: shop, added: urls{"default": shop}},
		"in both":                      {code: urls{"default": "sqlite:/a.db", "other": shop}, variable: shop, added: urls{"default": shop}},
		"in the file too":              {code: urls{"default": shop}, variable: shop, file: urls{"x": shop}},
		"another user and address":     {code: urls{"default": shop}, file: urls{"x": "postgresql://relay@10.0.0.1:6432/shop"}},
		"another name in PgBouncer":    {code: urls{"default": shop}, file: urls{"default": "postgres://app@pgbouncer/pooled"}},
		"a relative path":              {variable: "sqlite:./shop.db", file: urls{"x": "sqlite:/srv/shop.db"}},
		"an invalid URL in the code":   {code: urls{"default": "app:secret@db"}},
		"the file has another":         {code: urls{"default": shop}, file: urls{"default": "sqlite:/a.db"}, added: urls{"default2": shop}},
		"the file has one of 2 shards": {code: urls{"a": shop, "b": "postgres://app@db2/shop"}, file: urls{"x": "postgres://app@db2/shop"}, added: urls{"a": shop}},
	} {
		relayed := map[string]config.Outbox{}
		for name, url := range c.file {
			relayed[name] = config.Outbox{URL: config.Secret(url)}
		}
		want := maps.Clone(relayed)
		for name, url := range c.added {
			want[name] = config.Outbox{URL: config.Secret(url), SendTo: []string{"*"}}
		}
		if diff := cmp.Diff(want, AllOutboxes(relayed, c.variable, []urls{c.code, c.code})); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
