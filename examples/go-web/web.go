package main

import (
	"cmp"
	"context"
	"crypto/subtle"
	"database/sql"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/instance"
)

func runWeb(ctx context.Context, db *sql.DB) error {
	password := os.Getenv("ADMIN_PASSWORD")
	if password == "" {
		return errors.New("set ADMIN_PASSWORD for the user admin")
	}
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	m, err := instance.Start(ctx, magne.Options{}, receipt, report) // without Do, it only sends
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.Handle("/admin/jobs/", requireAdmin(password, m.UI("/admin/jobs/")))
	mux.Handle("POST /orders", endpoint(func(r *http.Request) (any, error) {
		return placeOrder(r.Context(), db, Order{Email: r.FormValue("email")})
	}))
	mux.Handle("POST /admin/reports", requireAdmin(password, startReport(m)))
	mux.Handle("GET /admin/reports/{id}", requireAdmin(password, endpoint(func(r *http.Request) (any, error) {
		return magne.Status(r.Context(), m, r.PathValue("id"))
	})))

	server := &http.Server{Addr: cmp.Or(os.Getenv("ADDR"), "127.0.0.1:8080"), Handler: mux, ReadHeaderTimeout: 5 * time.Second}
	failed := make(chan error, 1)
	// Goroutines: runs the HTTP server until Shutdown is called.
	go func() { failed <- server.ListenAndServe() }()
	select {
	case <-ctx.Done():
	case err = <-failed:
	}
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	return errors.Join(err, server.Shutdown(closing), m.Stop(closing))
}

// placeOrder saves both the order and its job, or neither.
func placeOrder(ctx context.Context, db *sql.DB, o Order) (Order, error) {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return o, err
	}
	defer func() { _ = tx.Rollback() }() // has no effect after Commit
	if err := tx.QueryRowContext(ctx, "INSERT INTO orders (email) VALUES ($1) RETURNING id", o.Email).Scan(&o.ID); err != nil {
		return o, err
	}
	if _, err := receipt.Send(ctx, magne.InTx(tx), o); err != nil {
		return o, err
	}
	return o, tx.Commit()
}

func startReport(to magne.Sender) endpoint {
	return func(r *http.Request) (any, error) { return report.Send(r.Context(), to, r.FormValue("email")) }
}

// endpoint replies with JSON. It has a time limit, because Send waits for the broker, and Status for a worker.
type endpoint func(*http.Request) (any, error)

func (e endpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
	defer cancel()
	result, err := e(r.WithContext(ctx))
	if err == nil {
		w.Header().Set("Content-Type", "application/json")
		err = json.NewEncoder(w).Encode(result)
	}
	if err != nil {
		slog.ErrorContext(ctx, "request failed", "err", err)
		http.Error(w, "Try again later.", http.StatusServiceUnavailable)
	}
}

func requireAdmin(password string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, given, _ := r.BasicAuth()
		if user != "admin" || subtle.ConstantTimeCompare([]byte(given), []byte(password)) != 1 {
			w.Header().Set("WWW-Authenticate", `Basic realm="admin"`)
			http.Error(w, "Log in as admin.", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}
