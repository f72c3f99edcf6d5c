package magne_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/magnetest"
)

type invoiceOf struct {
	Customer int `json:"customer"`
}

var customerInvoice = magne.Job[invoiceOf]{Name: "invoice", MaxRunning: 1, Per: "kwarg:customer"}

func startInvoices(t *testing.T, ran chan int) *magne.Runtime {
	t.Helper()
	o := magne.Options{Store: newStore(t), Logger: slog.New(slog.DiscardHandler)}
	return magnetest.StartWith(t, o, customerInvoice.Do(func(_ context.Context, i invoiceOf) error {
		ran <- i.Customer
		return nil
	}))
}

func wantNoError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestAHoldPausesOneCustomer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ran := make(chan int, 2)
		m := startInvoices(t, ran)
		wantNoError(t, customerInvoice.Hold(t.Context(), m, "17", time.Hour))
		for _, customer := range []int{17, 18} {
			_, err := customerInvoice.Send(t.Context(), m, invoiceOf{customer})
			wantNoError(t, err)
		}
		time.Sleep(10 * time.Second)
		if len(ran) != 1 || <-ran != 18 {
			t.Fatal("got other runs, want only that of customer 18")
		}
		wantNoError(t, customerInvoice.Release(t.Context(), m, "17"))
		time.Sleep(time.Second)
		if len(ran) != 1 {
			t.Error("got no run after the release, want one")
		}
	})
}

func TestAnInstanceAndARecorderListTheSameHolds(t *testing.T) {
	for name, caller := range map[string]func(*testing.T) magne.Caller{
		"instance": func(t *testing.T) magne.Caller { return startInvoices(t, nil) },
		"recorder": func(*testing.T) magne.Caller { return new(magnetest.Recorder) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				to := caller(t)
				time.Sleep(5 * time.Second)
				for key, d := range map[string]time.Duration{"ended": time.Second, "released": time.Hour, "b": time.Hour, "a": time.Minute} {
					wantNoError(t, customerInvoice.Hold(t.Context(), to, key, d))
				}
				wantNoError(t, customerInvoice.Hold(t.Context(), to, "b", 2*time.Minute))
				wantNoError(t, customerInvoice.Release(t.Context(), to, "released"))
				want := []magne.Hold{
					{Task: "invoice", Key: "a", Until: time.Now().Add(time.Minute)}, {Task: "invoice", Key: "b", Until: time.Now().Add(2 * time.Minute)},
				}
				time.Sleep(2 * time.Second)
				isNear := cmp.Comparer(func(a, b time.Time) bool { return a.Sub(b).Abs() < time.Second })
				for task, want := range map[string][]magne.Hold{"": want, "invoice": want, "other": nil} {
					got, err := magne.Holds(t.Context(), to, task)
					wantNoError(t, err)
					if diff := cmp.Diff(want, got, isNear); diff != "" {
						t.Errorf("the holds of %q (-want +got):\n%s", task, diff)
					}
				}
				for d, want := range map[time.Duration]string{0: "use Release", 367 * 24 * time.Hour: "at most 366 days"} {
					if err := customerInvoice.Hold(t.Context(), to, "a", d); !strings.Contains(fmt.Sprint(err), want) {
						t.Errorf("a hold for %v: got %v, want %q", d, err, want)
					}
				}
			})
		})
	}
}
