package sqlstore_test

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/magne-actors/magne-actors/task/dedup/sqlstore"
)

func Example() {
	db, err := sql.Open("sqlite", "tasks.db") // import a driver, such as modernc.org/sqlite
	if err != nil {
		panic(err)
	}
	defer db.Close()
	store := sqlstore.New(db, sqlstore.Options{})
	if err := store.Create(context.Background()); err != nil {
		panic(err)
	}
	charge := func(context.Context, *sql.Tx) error { return nil }
	for range 2 {
		fmt.Println(store.Once(context.Background(), "order-17", charge)) // true the first time, then false
	}
}
