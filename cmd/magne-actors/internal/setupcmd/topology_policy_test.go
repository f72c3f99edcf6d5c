package setupcmd

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/connect"
	"github.com/magne-actors/magne-actors/internal/program/admin/management"
	"github.com/magne-actors/magne-actors/internal/program/admin/topology"
)

// brokerWithPolicies returns a broker whose management API keeps the policies that are set.
func brokerWithPolicies(t *testing.T, policies ...management.Policy) *connect.Broker {
	t.Helper()
	var mu sync.Mutex
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if r.Method != http.MethodPut {
			if err := json.NewEncoder(w).Encode(policies); err != nil {
				t.Error(err)
			}
			return
		}
		var p management.Policy
		if err := json.NewDecoder(r.Body).Decode(&p); err != nil {
			t.Error(err)
		}
		policies = append(policies, p)
		w.WriteHeader(http.StatusCreated)
	}))
	t.Cleanup(api.Close)
	return examineBroker(t, "url: 'amqp://mq.test/', management: '"+api.URL+"'", "").Broker
}

func TestApplySetsBothPoliciesOnce(t *testing.T) {
	t.Parallel()
	q := brokerWithPolicies(t)
	for _, want := range []int{2, 0} {
		p := planPolicies(t.Context(), q, true)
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
	got := planPolicies(t.Context(), brokerWithPolicies(t, own), true).DeadLetters
	want := map[string]any{"overflow": "reject-publish", "delivery-limit": amqp.DeadLetterLimit, "target-group-size": 5.0}
	if diff := cmp.Diff(want, got.Definition); diff != "" || got.Priority != 5001 {
		t.Errorf("got the priority %d, want 5001; the definition (-want +got):\n%s", got.Priority, diff)
	}
}
