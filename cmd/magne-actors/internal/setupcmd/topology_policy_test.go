package setupcmd

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/internal/program/admin/management"
	"github.com/magne-actors/magne-actors/internal/program/admin/topology"
)

// brokerWithPolicies returns a broker whose management API reports a version and keeps the policies that are set.
func brokerWithPolicies(t *testing.T, version string, policies ...management.Policy) *connect.Broker {
	t.Helper()
	var mu sync.Mutex
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		switch {
		case r.Method == http.MethodPut:
			var p management.Policy
			if err := json.NewDecoder(r.Body).Decode(&p); err != nil {
				t.Error(err)
			}
			policies = append(policies, p)
			w.WriteHeader(http.StatusCreated)
		case strings.Contains(r.URL.Path, "overview"):
			_, _ = io.WriteString(w, fmt.Sprintf(`{"rabbitmq_version": %q}`, version))
		default:
			if err := json.NewEncoder(w).Encode(policies); err != nil {
				t.Error(err)
			}
		}
	}))
	t.Cleanup(api.Close)
	return examineBroker(t, "url: 'amqp://mq.test/', management: '"+api.URL+"'", "").Broker
}

func TestThePolicyForDeadLettersIsACommentUnlessTheBrokerNeedsIt(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]int{"": 1, "3.10.8": 1, "4.2.5": 1, "4.3.0": 2, "5.0.0": 2} {
		q := brokerWithPolicies(t, version)
		script := planPolicies(t.Context(), q).commands(needsDeadLetterPolicy(t.Context(), q))
		if strings.Count("\n"+script, "\nrabbitmqctl ") != want || !strings.Contains(script, " magne-actors-dead-letters ") {
			t.Errorf("version %q: got\n%swant both policies, and %d of them as commands", version, script, want)
		}
	}
}

func TestApplySetsBothPoliciesOnce(t *testing.T) {
	t.Parallel()
	q := brokerWithPolicies(t, "4.3.0")
	for _, want := range []int{2, 0} {
		p := planPolicies(t.Context(), q)
		p.apply(t.Context(), q)
		if text := p.text(); strings.Count(text, "was set") != want || strings.Count(text, "\n") != want {
			t.Errorf("got %q, want %d policies set", text, want)
		}
	}
}

func TestThePolicyForDeadLettersKeepsWhatWasAddedToTheOther(t *testing.T) {
	t.Parallel()
	own := topology.Policy(nil)
	own.Priority = 5000
	own.Definition["target-group-size"] = 5
	got := planPolicies(t.Context(), brokerWithPolicies(t, "4.3.0", own)).DeadLetters
	want := map[string]any{"overflow": "reject-publish", "delivery-limit": topology.DeadLetterLimit, "target-group-size": 5.0}
	if diff := cmp.Diff(want, got.Definition); diff != "" || got.Priority != 5001 {
		t.Errorf("got the priority %d, want 5001; the definition (-want +got):\n%s", got.Priority, diff)
	}
}
