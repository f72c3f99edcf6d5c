package e2e_test

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestLargeHTTPResponsesSucceed calls an endpoint whose JSON response has as many bytes as the job asks for.
func TestLargeHTTPResponsesSucceed(t *testing.T) {
	t.Parallel()
	response := func(size int) string { return strconv.Quote(strings.Repeat("x", size-2)) }
	for settings, limit := range map[string]int{"store: true": 64 << 10, "store: false": 1 << 20} {
		e := instance.NewEndpoint(t)
		e.Answer = func(w http.ResponseWriter, r *instance.Request) {
			if size, err := strconv.Atoi(r.Key()); err == nil {
				_, _ = io.WriteString(w, response(size))
			}
		}
		a := instance.Start(t, instance.Setup{Pools: instance.Hook("hooks", e.URL, settings)})
		for size, want := range map[int]string{limit: response(limit), limit + 1: ""} {
			if got := a.Look(0, "publish", "--wait", "hook", strconv.Itoa(size)); strings.TrimSpace(got) != want {
				t.Errorf("%s, %d bytes: got %.40q, want %.40q", settings, size, got, want)
			}
		}

		r := instance.Dial(t, "amqp://guest:guest@"+a.Listen+"/")
		for size, want := range map[int]string{100_000: response(100_000), 2 << 20: "null"} {
			r.Publish("hooks", amqp091.Publishing{
				Headers: amqp091.Table{"x-magne-needs": "then"},
				Body:    fmt.Appendf(nil, `{"task":"hook","id":"%d","args":[%[1]d],"then":[{"task":"hook","args":[null],"into":"0"}]}`, size),
			})
			testenv.Eventually(t, "the next step has the result", func() (bool, any) { return len(e.Seen(want)) == 1, size })
		}
		testenv.Eventually(t, "status counts the two large responses", func() (bool, any) {
			status := a.Look(0, "status")
			return strings.Contains(status, "Dropped results: 2 of hook."), status
		})
		a.Stop()
		instance.Contains(t, a.Stderr.String(), fmt.Sprintf("the HTTP response has %d bytes", limit+1))
		if n := strings.Count(a.Stderr.String(), "the job's result is null"); n != 1 {
			t.Errorf("%s: got %d warnings, want one for the chain that has lost its result", settings, n)
		}
	}
}
