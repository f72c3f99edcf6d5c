package main

import (
	"context"
	"errors"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/magnetest"
	"github.com/magne-actors/magne-actors/task"
)

// Without a broker.
func TestReportAndReceipt(t *testing.T) {
	var r magnetest.Recorder
	w := httptest.NewRecorder()
	startReport(&r).ServeHTTP(w, httptest.NewRequest("POST", "/admin/reports?email=ada", nil))
	sent := magnetest.Sent(t, &r, magne.Job[string]{Name: report.Name})
	if w.Code != 200 || len(sent) != 1 || sent[0] != "ada" {
		t.Fatal(w.Code, w.Body, sent)
	}
	if o := task.OutcomeOf(sendReceipt(t.Context(), Order{})); o.Kind != task.KindDiscard {
		t.Fatal(o)
	}
}

// An hour's delay and two retries, on the real runtime and broker, in no time.
func TestLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin, done, tries := time.Now(), make(chan time.Duration), 0
		m := magnetest.Start(t, receipt.Do(func(context.Context, Order) error {
			tries++
			if tries < 3 {
				return errors.New("greylisted")
			}
			done <- time.Since(begin)
			return nil
		}))
		if _, err := receipt.Send(t.Context(), m, Order{ID: 1}, magne.In(time.Hour)); err != nil {
			t.Fatal(err)
		}
		if took := <-done; took < time.Hour || took > 2*time.Hour {
			t.Fatal(took)
		}
	})
}
