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

// TestAnHTTPResponseIsTheResultOrItsReaderGetsAnError calls an endpoint whose JSON response has as many bytes as the
// job asks for.
func TestAnHTTPResponseIsTheResultOrItsReaderGetsAnError(t *testing.T) {
	t.Parallel()
	const limit = 2 << 20
	response := func(size int) string { return strconv.Quote(strings.Repeat("x", size-2)) }
	e := instance.NewEndpoint(t)
	e.Answer = func(w http.ResponseWriter, r *instance.Request) {
		if size, err := strconv.Atoi(r.Key()); err == nil && size > 0 {
			_, _ = io.WriteString(w, response(size))
		} else {
			_, _ = io.WriteString(w, "OK")
		}
	}
	a := instance.Start(t, instance.Setup{Pools: instance.Hook("hooks", e.URL, "store: true\nmax_body: 2MiB")})
	for size, want := range map[int]string{limit: response(limit), 0: ""} {
		id := fmt.Sprint("size", size)
		if got := a.Look(0, "publish", "--wait", "--id", id, "hook", strconv.Itoa(size)); strings.TrimSpace(got) != want {
			t.Errorf("call, %d bytes: got %.40q, want %.40q", size, got, want)
		}
		if got := a.Look(0, "job", "wait", id); strings.TrimSpace(got) != want {
			t.Errorf("wait, %d bytes: got %.40q, want %.40q", size, got, want)
		}
	}
	a.Look(1, "publish", "--wait", "hook", strconv.Itoa(limit+1))

	r := instance.Dial(t, "amqp://guest:guest@"+a.Listen+"/")
	for _, size := range []int{100_000, limit + 1, 0} {
		r.Publish("hooks", amqp091.Publishing{
			Headers: amqp091.Table{"x-magne-needs": "then"},
			Body:    fmt.Appendf(nil, `{"task":"hook","id":"%d","args":[%[1]d],"then":[{"task":"hook","args":[null],"into":"0"}]}`, size),
		})
	}
	testenv.Eventually(t, "two chains are dead letters", func() (bool, any) {
		log := a.Stderr.String()
		return strings.Count(log, "it takes the result, and there is none: the HTTP response") == 2, log
	})
	testenv.Eventually(t, "the other chain has continued", func() (bool, any) { return len(e.Seen(response(100_000))) == 1, nil })
	if n := len(e.Seen("null")); n != 0 {
		t.Errorf("got %d steps without a result, want none", n)
	}
}
