package store_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/store"
)

func Example() {
	ctx := context.Background()
	db, err := sql.Open("pgx", "postgres://db/shop") // import _ "github.com/jackc/pgx/v5/stdlib"
	if err != nil {
		log.Fatal(err)
	}
	s, err := store.Open(ctx, db, store.Options{})
	if err != nil {
		log.Fatal(err)
	}
	export := magne.Job[string]{Name: "export"}
	m, err := magne.Start(ctx, magne.Options{Dir: "magne-data", Store: s}, export.Do(func(context.Context, string) error { return nil }))
	if err != nil {
		log.Fatal(err)
	}
	page, err := magne.List(ctx, m, store.Filter{State: store.Failed, Task: "export"})
	if err != nil {
		log.Fatal(err)
	}
	for _, job := range page.Jobs {
		fmt.Println(job.ID, job.Error.Message)
	}
}
