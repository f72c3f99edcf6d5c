// Command go-web is a web service that sends a job on request and runs the jobs itself.
package main

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/metrics"
	"github.com/magne-actors/magne-actors/task"
)

type Mail struct {
	To string `json:"to"`
}

var mail = magne.Job[Mail]{Name: "mail", Queue: "mails"}

func sendMail(ctx context.Context, m Mail) error {
	if m.To == "" {
		return task.Discard(errors.New("nobody to send to"))
	}
	slog.InfoContext(ctx, "mail sent", "to", m.To, "id", task.Current(ctx).ID)
	return nil
}

func routes(s magne.Sender) *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /mails", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), 5*time.Second)
		defer cancel()
		if _, err := mail.Send(ctx, s, Mail{To: r.FormValue("to")}); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		w.WriteHeader(http.StatusAccepted)
	})
	return mux
}

func run(ctx context.Context) error {
	// Without DATA, jobs are kept only in memory, and those that have not run are lost at the exit.
	m, err := magne.Start(ctx, magne.Options{Dir: os.Getenv("DATA"), Concurrency: 20, Timeout: 30 * time.Second}, mail.Do(sendMail))
	if err != nil {
		return err
	}
	prometheus.MustRegister(metrics.New(m.System()))
	web := routes(m)
	web.Handle("GET /metrics", promhttp.Handler())
	srv := &http.Server{Addr: os.Getenv("ADDR"), Handler: web, ReadHeaderTimeout: 5 * time.Second}
	failed := make(chan error, 1)
	// Goroutines: runs the HTTP server until Shutdown is called.
	go func() { failed <- srv.ListenAndServe() }()
	select {
	case <-ctx.Done():
	case <-m.Done():
	case err = <-failed:
	}
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	return errors.Join(err, srv.Shutdown(closing), m.Stop(closing))
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		slog.Error("go-web", "err", err)
		os.Exit(1)
	}
}
