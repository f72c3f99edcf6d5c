package main

import (
	"context"
	"database/sql"
	"log/slog"
	"net/mail"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/instance"
	"github.com/magne-actors/magne-actors/task"
)

func runWorker(ctx context.Context, db *sql.DB) error {
	countOrders := func(ctx context.Context, email string) (n int, err error) {
		err = db.QueryRowContext(ctx, "SELECT count(*) FROM orders WHERE email = $1", email).Scan(&n)
		return n, err
	}
	// With Outbox, the worker publishes the jobs that the web process has committed.
	return instance.Run(ctx, magne.Options{Outbox: db}, receipt.Do(sendReceipt), report.Do(countOrders))
}

func sendReceipt(ctx context.Context, o Order) error {
	if _, err := mail.ParseAddress(o.Email); err != nil {
		return task.Discard(err) // a retry would fail too
	}
	slog.InfoContext(ctx, "receipt sent", "order", o.ID)
	return nil
}
