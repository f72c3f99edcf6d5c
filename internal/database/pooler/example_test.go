package pooler_test

import (
	"context"
	"database/sql"

	"github.com/magne-actors/magne-actors/internal/database/pooler"
)

func ExampleWrap() {
	db, err := sql.Open("pgx", "postgres://localhost:6432/shop")
	if err != nil {
		return
	}
	defer db.Close()
	_, _ = pooler.Wrap(db).ExecContext(context.Background(), "DELETE FROM orders WHERE id = $1", 17)
}
