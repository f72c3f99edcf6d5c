// Command go-web is a shop with a web process and a worker process. README.md says how to run it.
package main

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"os"
	"strings"

	_ "github.com/jackc/pgx/v5/stdlib"

	magne "github.com/magne-actors/magne-actors"
)

// Both processes use these definitions.
var (
	receipt = magne.Job[Order]{Name: "receipt", Retry: magne.RetryForADay()}
	// RecordQueued lets the web process show a report's state before a worker has started it.
	report = magne.Func[string, int]{Name: "report", RecordQueued: true}
)

type Order struct {
	ID    int    `json:"id"`
	Email string `json:"email"`
}

const schema = `CREATE TABLE IF NOT EXISTS orders (id SERIAL PRIMARY KEY, email TEXT NOT NULL);`

func run(ctx context.Context, command string) error {
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	switch command {
	case "migrate":
		_, err := db.ExecContext(ctx, schema+magne.OutboxSchemaPostgres)
		return err
	case "worker":
		return runWorker(ctx, db)
	case "web":
		return runWeb(ctx, db)
	}
	return errors.New("usage: go-web migrate | worker | web")
}

func main() {
	if err := run(context.Background(), strings.Join(os.Args[1:], " ")); err != nil {
		log.Fatal(err)
	}
}
