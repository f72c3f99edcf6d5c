// Command go_service charges orders. Every job fails until the file "repaired" exists.
package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/control"
	"github.com/magne-actors/magne-actors/instance"
	"github.com/magne-actors/magne-actors/task"
)

var charge = magne.Job[int]{Name: "charge", Queue: "orders", Priorities: 3, Retry: &task.RetryPolicy{MaxAttempts: 1}}

func handle(_ context.Context, order int) error {
	if _, err := os.Stat("repaired"); err != nil {
		return errors.New("the payment service is down")
	}
	fmt.Println("charged", order)
	return nil
}

// start uses package control if the argument is "control", and otherwise package instance.
func start(ctx context.Context) (magne.Sender, http.Handler, func(context.Context) error) {
	roles := []magne.Role{charge.Do(handle), charge.On(magne.Schedule{Name: "leap", Cron: "0 0 29 2 *"}, 0)}
	if os.Args[1] != "control" {
		m := must(instance.Start(ctx, magne.Options{}, roles...))
		return m, m.UI("/admin/jobs/"), m.Stop
	}
	url := os.Getenv("MAGNE_BROKER_URL")
	m := must(magne.Start(ctx, magne.Options{URL: url, InMemory: url == ""}, roles...))
	c := must(control.New(m.System(), control.Options{Broker: m.Broker()}))
	go func() { must(0, c.Serve(ctx, "")) }()
	return m, c.UI("/admin/jobs/"), m.Stop
}

func main() {
	ctx, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer cancel()
	m, ui, stop := start(ctx)
	mux := http.NewServeMux()
	mux.HandleFunc("/login", func(w http.ResponseWriter, r *http.Request) {
		http.SetCookie(w, &http.Cookie{Name: "user", Value: "ada"})
		http.Redirect(w, r, "/admin/jobs", http.StatusSeeOther)
	})
	mux.HandleFunc("/admin/jobs/", func(w http.ResponseWriter, r *http.Request) {
		if _, err := r.Cookie("user"); err != nil {
			http.Error(w, "log in first", http.StatusForbidden)
			return
		}
		ui.ServeHTTP(w, r)
	})
	go http.Serve(must(net.Listen("tcp", os.Args[2])), mux)
	must(charge.SendMany(ctx, m, make([]int, 25)))
	<-ctx.Done()
	must(0, stop(context.Background()))
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
