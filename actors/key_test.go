package actors

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

func TestAKeyFollowsItsParameter(t *testing.T) {
	p := newPool(withQueue(Pool{}).withDefaults(), slog.Default())
	tenant := mwp.Parameter{Name: "tenant", Position: 1, Default: []byte(`"main"`)}
	p.policies.current.Store(&policySet{parameters: map[string]map[string]mwp.Parameter{
		"t": {"kwarg:tenant": tenant, "arg:1": tenant, "kwarg:id": {Name: "order", Field: "id"}, "kwarg:user.id": {Name: "user", Position: 1, Field: "user.id"}},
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
		{"kwarg:user.id", `"args":[1,{"id":17}]`, "17"},
		{"kwarg:user.id", `"kwargs":{"user":{"id":17}}`, "17"},
		{"kwarg:user.id", `"args":[1,{"id":1,"user.id":17}]`, "17"},
		{"kwarg:data.customer", `"args":[{"data":{"customer":17}}]`, "17"},
		{"kwarg:data.customer.id", `"kwargs":{"data":{"customer":{"id":17}}}`, "17"},
		{"kwarg:data.customer", `"kwargs":{"data.customer":17,"data":{"customer":1}}`, "17"},
		{"kwarg:data.customer", `"kwargs":{"data.customer":null,"data":{"customer":1}}`, ""},
		{"kwarg:data.customer", `"kwargs":{"data":[{"customer":1}],"customer":1}`, ""},
		{"kwarg:data.", `"kwargs":{"data":{"customer":1}}`, ""},
	} {
		if got := c.key.of(p, &broker.Delivery{Body: []byte(`{"task":"t",` + c.arguments + `}`)}); got != hashKey(c.want) {
			t.Errorf("%s of %s: got %q, want the hash of %q", c.key, c.arguments, got, c.want)
		}
	}
}

func TestAnEventsFieldPrecedesAParameterOfItsName(t *testing.T) {
	p := newPool(withQueue(Pool{}).withDefaults(), slog.Default())
	order := mwp.Parameter{Name: "order"}
	p.policies.current.Store(&policySet{parameters: map[string]map[string]mwp.Parameter{
		"t": {"kwarg:order": order, "arg:0": order, "kwarg:shop": {Name: "shop", Position: 1, Default: []byte(`"main"`)}},
	}})
	for _, c := range []struct {
		key        Key
		body, want string
	}{
		{"kwarg:order", `{"order":17,"step":1}`, "17"},
		{"kwarg:order", `{"id":17}`, `{"id":17}`},
		{"kwarg:order", `17`, "17"},
		{"arg:0", `{"order":17}`, `{"order":17}`},
		{"kwarg:shop", `{"shop":17}`, "main"},
		{"kwarg:order", `{"task":"t","id":"1","args":[{"order":17}]}`, `{"order":17}`}, // a job
	} {
		d := &broker.Delivery{Body: []byte(c.body), Properties: broker.Properties{Type: "t", MessageID: "1"}}
		if got := c.key.of(p, (&Events{Task: "t"}).mark(d)); got != hashKey(c.want) {
			t.Errorf("%s of %s: got %q, want the hash of %q", c.key, c.body, got, c.want)
		}
	}
}

func TestWhyAKeyIsMissingFromPositionalArguments(t *testing.T) {
	for args, want := range map[string]string{
		`[{"data":{}}]`: "an object without that field", `[{}]`: "an object without that field", `[17]`: "by position", `[{},17]`: "by position",
	} {
		if got := Key("kwarg:customer").whyMissing(&task.Message{Args: []byte(args)}); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", args, got, want)
		}
	}
}

type peekingCodec struct{ codec.JSON }

func (peekingCodec) Peek(*task.Raw) (*task.Message, error) { return &task.Message{Name: "peeked"}, nil }

func (peekingCodec) Withdraw(*task.Message) {}

func TestAKeyIsReadWithTheCodecsPeek(t *testing.T) {
	p := newPool(withQueue(Pool{Codec: peekingCodec{}}).withDefaults(), slog.Default())
	if got := Key("task").of(p, &broker.Delivery{Body: []byte(`{"task":"decoded"}`)}); got != hashKey("peeked") {
		t.Errorf("got %q, want the hash of the name from Peek", got)
	}
}
