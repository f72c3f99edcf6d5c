package sdkenv_test

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/sdkenv"
)

func TestGuardMarksTheWorkersThatWouldAssumeAnotherBroker(t *testing.T) {
	t.Parallel()
	const listen = "MAGNE_BROKER_EMBEDDED_LISTEN=127.0.0.1:5673"
	for name, c := range map[string]struct {
		env, urls             []string
		isInProcess, isMarked bool
	}{
		"a remote broker":                      {urls: []string{"amqp://mq/"}, isMarked: true},
		"a URL of the worker's own":            {env: []string{"MAGNE_BROKER_URL=amqp://other/"}, urls: []string{"amqp://mq/"}},
		"an empty URL":                         {env: []string{"MAGNE_BROKER_URL="}, urls: []string{"amqp://mq/"}, isMarked: true},
		"a broker at the default address":      {urls: []string{"amqp://app:secret@localhost/%2F"}},
		"a node at the default address":        {urls: []string{"amqp://mq/", "amqp://127.0.0.1:5672"}},
		"another virtual host":                 {urls: []string{"amqp://localhost/shop"}, isMarked: true},
		"TLS":                                  {urls: []string{"amqps://localhost/"}, isMarked: true},
		"an inherited address that is not its": {env: []string{listen}, urls: []string{"amqp://localhost/"}, isMarked: true},
		"an inherited address that is its":     {env: []string{listen}, urls: []string{"amqp://0.0.0.0:5673/"}},
		"a broker inside the process":          {urls: []string{"amqp://embedded/"}, isInProcess: true, isMarked: true},
		"one whose address the worker has":     {env: []string{listen}, urls: []string{"amqp://embedded/"}, isInProcess: true},
		"an unknown kind of broker":            {isMarked: true},
	} {
		want := c.env
		if c.isMarked {
			want = append(slices.Clone(c.env), "MAGNE_NO_DEFAULT_BROKER=1")
		}
		if d := cmp.Diff(want, sdkenv.Guard(c.env, c.urls, c.isInProcess)); d != "" {
			t.Errorf("%s (-want +got):\n%s", name, d)
		}
	}
}

func TestWithDefaultReplacesOnlyAnEmptyValue(t *testing.T) {
	t.Parallel()
	env := []string{"A=", "B=1"}
	got := sdkenv.WithDefault(sdkenv.WithDefault(env, "A", "2"), "B", "2")
	if d := cmp.Diff([][]string{{"A=", "B=1"}, {"B=1", "A=2"}}, [][]string{env, got}); d != "" {
		t.Errorf("the argument and the result (-want +got):\n%s", d)
	}
}
