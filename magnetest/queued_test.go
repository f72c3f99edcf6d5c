package magnetest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/broker/publisher"
	"github.com/magne-actors/magne-actors/magnetest"
	"github.com/magne-actors/magne-actors/store"
)

var scan = magne.Func[int, int]{Name: "scan", RecordQueued: true}

func sendScan(t *testing.T, r *magnetest.Recorder, n int, opts ...magne.Option) {
	t.Helper()
	if _, err := scan.Send(t.Context(), r, n, opts...); err != nil {
		t.Error(err)
	}
}

func TestStartListAndCancelPendingScans(t *testing.T) {
	var r magnetest.Recorder
	sendScan(t, &r, 1, magne.ID("films"), magne.UnlessPending())
	sendScan(t, &r, 2, magne.ID("films"), magne.UnlessPending())
	sendScan(t, &r, 3)
	page, err := magne.List(t.Context(), &r, store.Filter{State: store.Waiting, Task: "scan"})
	if err != nil || len(page.Jobs) != 2 {
		t.Fatalf("got %v, %v, want 2 jobs", page, err)
	}
	for _, j := range page.Jobs {
		if got, err := magne.Cancel(t.Context(), &r, j.ID); got.State != store.Cancelled {
			t.Errorf("got %v, %v, want a cancelled job", got, err)
		}
	}
	if _, err := scan.Wait(t.Context(), &r, "films"); !strings.Contains(fmt.Sprint(err), "was cancelled") {
		t.Errorf("got %v, want the cancellation", err)
	}
	sendScan(t, &r, 4, magne.ID("films"), magne.UnlessPending())
	counts, err := magne.Counts(t.Context(), &r, "scan")
	if got, want := fmt.Sprint(magnetest.Sent(t, &r, magne.Job[int](scan)), counts, err), "[1 3 4] {1 0 1 0} <nil>"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAllSendersWaitForOneRun(t *testing.T) {
	var r magnetest.Recorder
	runs := 0
	magnetest.Stub(&r, scan, func(context.Context, int) (int, error) {
		runs++
		return runs, nil
	})
	var sent, all sync.WaitGroup
	sent.Add(10)
	for i := range 10 {
		all.Go(func() {
			sendScan(t, &r, i, magne.ID("films"), magne.UnlessPending())
			sent.Done()
			sent.Wait()
			if got, err := scan.Wait(t.Context(), &r, "films"); got != 1 {
				t.Errorf("got %d, %v, want 1", got, err)
			}
		})
	}
	all.Wait()
}

func TestAFailedJobThatIsSentAgainIsWaiting(t *testing.T) {
	var r magnetest.Recorder
	magnetest.Stub(&r, scan, func(context.Context, int) (int, error) { return 0, errors.New("no disk") })
	sendScan(t, &r, 1, magne.ID("films"))
	if _, err := scan.Wait(t.Context(), &r, "films"); !strings.Contains(fmt.Sprint(err), "no disk") {
		t.Errorf("got %v, want the stub's error", err)
	}
	sendScan(t, &r, 1, magne.ID("films"))
	if got, err := magne.Status(t.Context(), &r, "films"); got.State != store.Waiting || got.Error != nil {
		t.Errorf("got %v, %v, want a waiting job", got, err)
	}
}

func TestUnlessPendingIsRefusedWhereItCannotWork(t *testing.T) {
	var r magnetest.Recorder
	ctx := t.Context()
	once := scan.With(1, magne.ID("a"), magne.UnlessPending())
	errorOf := func(_ any, err error) error { return err }
	for name, err := range map[string]error{
		"no id":     errorOf(scan.Send(ctx, &r, 1, magne.UnlessPending())),
		"replace":   errorOf(scan.Send(ctx, &r, 1, magne.ID("a"), magne.UnlessPending(), magne.Replace())),
		"call":      errorOf(once.Call(ctx, &r)),
		"chain":     errorOf(magne.Pipe(once, scan).Send(ctx, &r)),
		"batch":     errorOf(magne.SendMany(ctx, &r, once)),
		"child job": errorOf(once.Send(r.Context(ctx), magne.OnSuccess{})),
	} {
		if !strings.Contains(fmt.Sprint(err), "UnlessPending") || len(r.Messages()) > 0 {
			t.Errorf("%s: got %v and %d jobs, want an error that names the option", name, err, len(r.Messages()))
		}
	}
}

func TestAJobThatWouldNotRunIsRefused(t *testing.T) {
	var r magnetest.Recorder
	report := magne.Func[int, int]{Name: "report"}
	magnetest.Stub(&r, report, func(_ context.Context, n int) (int, error) {
		if n < 0 {
			return 0, errors.New("negative")
		}
		return n, nil
	})
	send := func(what string, c magne.Chain[int], refused bool) {
		t.Helper()
		if _, err := c.Send(t.Context(), &r); errors.Is(err, publisher.ErrIDInUse) != refused || !refused && err != nil {
			t.Errorf("%s: got %v, want a refusal: %v", what, err, refused)
		}
	}
	chain := magne.Then(report.With(1, magne.ID("chain")), report.With(-1))
	send("a new job", report.With(1, magne.ID("a")), false)
	send("a repeat", report.With(1, magne.ID("a")), false)
	send("other arguments", report.With(2, magne.ID("a")), true)
	send("a failing job", report.With(-1, magne.ID("failed")), false)
	send("a failing chain", chain, false)
	for _, id := range []string{"failed", "chain"} {
		if _, err := report.Wait(t.Context(), &r, id); err == nil {
			t.Errorf("%s: got no error, want the failure", id)
		}
	}
	send("a corrected job", report.With(2, magne.ID("failed")), false)
	send("a failed chain", chain, true)
	id, _ := report.Send(t.Context(), &r, 1, magne.In(time.Hour))
	if got, err := magne.Cancel(t.Context(), &r, id); got.Task != "report" {
		t.Errorf("got %v, %v, want the record of the delayed job", got, err)
	}
	send("a cancelled id", report.With(1, magne.ID(id)), true)
}
