package actors

import (
	"log/slog"
	"testing"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/mwp"
)

func TestAKeyFollowsItsParameter(t *testing.T) {
	p := newPool(withQueue(Pool{}).withDefaults(), slog.Default())
	tenant := mwp.Parameter{Name: "tenant", Position: 1, Default: []byte(`"main"`)}
	p.policies.current.Store(&policySet{parameters: map[string]map[string]mwp.Parameter{
		"t": {"kwarg:tenant": tenant, "arg:1": tenant, "kwarg:id": {Name: "order", Field: "id"}},
	}})
	for _, c := range []struct {
		key             Key
		arguments, want string
	}{
		{"kwarg:tenant", `"args":[1,17]`, "17"},
		{"kwarg:tenant", `"args":[1],"kwargs":{"tenant":"17"}`, "17"},
		{"arg:1", `"kwargs":{"tenant":17}`, "17"},
		{"arg:1", `"args":[1]`, "main"},
		{"arg:1", `"args":[1,null]`, ""},
		{"arg:1", `"kwargs":{"tenant":null}`, ""},
		{"kwarg:tenant", `"args":[{"tenant":17}]`, "main"}, // the task receives the object as its first argument
		{"kwarg:id", `"args":[{"id":17}]`, "17"},
		{"kwarg:id", `"kwargs":{"order":{"id":17}}`, "17"},
		{"kwarg:id", `"kwargs":{"id":17}`, "17"},
		{"kwarg:id", `"kwargs":{"order":17}`, ""},
	} {
		if got := c.key.of(p, &broker.Delivery{Body: []byte(`{"task":"t",` + c.arguments + `}`)}); got != hashKey(c.want) {
			t.Errorf("%s of %s: got %q, want the hash of %q", c.key, c.arguments, got, c.want)
		}
	}
}
