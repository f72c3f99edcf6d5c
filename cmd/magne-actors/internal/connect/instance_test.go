package connect

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/program/control"
)

func TestTheCallersVariablesDoNotChangeTheConfiguration(t *testing.T) {
	c := &control.Configuration{Text: []byte("queue: ${QUEUE:-work}"), Environment: []string{"MAGNE_BROKER_URL=instance"}}
	got := mergeEnvironments(c, []string{"MAGNE_BROKER_URL=caller", "URL=app", "QUEUE=other", "MAGNE_STORE_URL=other"})
	if diff := cmp.Diff([]string{"URL=app", "MAGNE_BROKER_URL=instance", "MAGNE_BROKER_URL=caller"}, got); diff != "" {
		t.Error(diff)
	}
}

func TestOnlyAChangeWithoutAnAnswerMayStillTakeEffect(t *testing.T) {
	for _, c := range []struct {
		verb      string
		code      int // 0 means no answer
		uncertain bool
		prefix    string
	}{
		{verb: "pause", uncertain: true},
		{verb: "pause", code: http.StatusServiceUnavailable, uncertain: true},
		{verb: "pause", code: http.StatusForbidden, prefix: "the instance has refused the request: cause"},
		{verb: "diff"},
	} {
		ctx, giveUp := context.WithCancel(t.Context())
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if c.code == 0 {
				giveUp()
				<-r.Context().Done()
				return
			}
			w.WriteHeader(c.code)
			_, _ = io.WriteString(w, `{"error": "cause"}`)
		}))
		_, err := control.Client{Address: server.Listener.Addr().String()}.Do(ctx, control.Command{Verb: c.verb})
		if err = NoInstance(err); errors.Is(err, control.ErrUncertain) != c.uncertain || !strings.HasPrefix(err.Error(), c.prefix) {
			t.Errorf("got %v, want %+v", err, c)
		}
		giveUp()
		server.Close()
	}
	_, err := control.Client{Socket: filepath.Join(t.TempDir(), "s")}.Do(t.Context(), control.Command{Verb: "pause"})
	if errors.Is(err, control.ErrUncertain) {
		t.Errorf("without an instance: got %v, want a certain failure", err)
	}
}
