package guide_test

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
)

// temporaryDatabase opens an empty SQLite database. Your program would import a driver and call sql.Open.
func temporaryDatabase() (db *sql.DB, remove func()) {
	dir, err := os.MkdirTemp("", "guide")
	check(err)
	db, err = database.Open("sqlite:"+filepath.Join(dir, "sample.db"), database.Options{})
	check(err)
	return db, func() {
		check(db.Close())
		check(os.RemoveAll(dir))
	}
}

func Example_store() {
	ctx := context.Background()
	db, remove := temporaryDatabase()
	defer remove()
	records, err := store.Open(ctx, db, store.Options{})
	check(err)

	export := magne.Func[string, string]{Name: "export"}
	m, stop := start(magne.Options{Store: records}, export.Do(func(ctx context.Context, month string) (string, error) {
		task.Progress(ctx, 40, "page 4 of 10")
		return month + ".csv", nil
	}))
	defer stop()

	id, err := export.Send(ctx, m, "2026-11")
	check(err)
	file, err := export.Wait(ctx, m, id)
	check(err)
	status, err := magne.Status(ctx, m, id) // status.State, status.Progress, status.Error
	check(err)
	page, err := magne.List(ctx, m, store.Filter{State: store.Done, Task: "export", Limit: 20})
	check(err)
	counts, err := magne.Counts(ctx, m, "export")
	check(err)
	fmt.Println(file, status.State, len(page.Jobs), counts.Failed)
	// Output: 2026-11.csv done 1 0
}

// Send waits at most 2 s for a job's record. The simulated clock keeps a busy machine from exceeding that.
func TestStoreQueued(t *testing.T) { synctest.Test(t, storeQueued) }

func storeQueued(t *testing.T) {
	ctx := context.Background()
	db, remove := temporaryDatabase()
	defer remove()
	records, err := store.Open(ctx, db, store.Options{})
	check(err)

	scan := magne.Func[string, string]{Name: "scan", RecordQueued: true}
	m, stop := start(magne.Options{Store: records}, scan.Do(func(_ context.Context, library string) (string, error) {
		return "scanned " + library, nil
	}))
	defer stop()

	id, err := scan.Send(ctx, m, "films", magne.ID("scan-films"), magne.UnlessPending())
	check(err)
	report, err := scan.Wait(ctx, m, id)
	check(err)

	later, err := scan.Send(ctx, m, "music", magne.In(time.Hour))
	check(err)
	pending, err := magne.List(ctx, m, store.Filter{Task: "scan", State: store.Waiting})
	check(err)
	for _, job := range pending.Jobs {
		_, err := magne.Cancel(ctx, m, job.ID)
		check(err)
	}
	status, err := magne.Status(ctx, m, later)
	check(err)
	if report != "scanned films" || status.State != store.Cancelled {
		t.Errorf("got %q and a job that is %s, want the report and a cancelled job", report, status.State)
	}
}

func Example_storeUnique() {
	ctx := context.Background()
	db, remove := temporaryDatabase()
	defer remove()
	records, err := store.Open(ctx, db, store.Options{})
	check(err)

	type Change struct {
		Product int `json:"product"`
	}
	reindex := magne.Func[Change, int]{Name: "reindex", Unique: "kwarg:product"}
	m, stop := start(magne.Options{Store: records}, reindex.Do(func(_ context.Context, c Change) (int, error) {
		return c.Product, nil
	}))
	defer stop()

	product, err := reindex.Call(ctx, m, Change{Product: 17})
	check(err)
	fmt.Println("indexed", product)
	// Output: indexed 17
}
