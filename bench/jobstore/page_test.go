package jobstore

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/instance"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/store"
)

// BenchmarkPage measures how soon the first page of the web UI appears, and what it costs the jobs while it is open.
func BenchmarkPage(b *testing.B) {
	b.Run("SQLite", func(b *testing.B) {
		benchmarkPage(b, open(b, "sqlite:"+filepath.Join(b.TempDir(), "page.db")))
	})
	b.Run("Postgres", func(b *testing.B) { benchmarkPage(b, open(b, testenv.StartPostgres(b).URL)) })
}

func benchmarkPage(b *testing.B, db *sql.DB) {
	s, err := jobstore.Open(b.Context(), db, jobstore.Options{Keep: neverExpire})
	check(b, err)
	fillOneDay(b, db)
	var page, table, history []float64
	for range max(scaled(*rounds), 1) {
		in := startInstance(b, s) // a new instance has cached nothing
		began := time.Now()
		firstPage(in)
		page = append(page, time.Since(began).Seconds())
		awaitPage(b, in, "task1")
		table = append(table, time.Since(began).Seconds())
		awaitPage(b, in, "Read at")
		history = append(history, time.Since(began).Seconds())
		check(b, in.Stop(b.Context()))
	}

	in := startInstance(b, s)
	awaitPage(b, in, "Read at")
	opened, closed := alternate(func() float64 { return rateWithOpenPage(b, in) }, func() float64 { return callRate(b, in.Runtime) })
	check(b, in.Stop(b.Context()))
	b.Logf("jobs per second: %.0f with an open page, %.0f without", opened, closed)
	report(b, map[string]float64{"page-s": median(page), "table-s": median(table), "history-s": median(history), "ratio": total(opened) / total(closed)})
}

// total is used instead of the median, because some runs fall between two reads of the table.
func total(values []float64) (sum float64) {
	for _, v := range values {
		sum += v
	}
	return sum
}

// fillOneDay writes the records of 30 tasks. 1 % have failed, and 5.5 % wait for a retry.
func fillOneDay(b *testing.B, db *sql.DB) {
	const day = int64(24 * time.Hour / time.Millisecond)
	bulkInsert(b, db, fmt.Sprintf(`WITH RECURSIVE n(i) AS (SELECT CAST(1 AS BIGINT) UNION ALL SELECT i + 1 FROM n WHERE i < %[1]d)
		INSERT INTO magne_job (id, state, version, claim, queue, task, digest, attempt, node, started, updated, until, error, args)
		SELECT (i * 2654435761 %% 4294967296) || '%[2]s', state, 2, i, 'shop', 'task' || (i %% 30), i, 1, 'worker-1', t - 50, t,
		  CASE WHEN state = 'waiting' THEN t + 2 * %[4]d END, CASE WHEN state <> 'done' THEN '{"kind":"KeyError","message":"vat_id"}' END, '{"args":["%[5]s"]}'
		FROM (SELECT i, %[3]d + i * %[4]d / %[1]d AS t, CASE WHEN i %% 199 < 2 THEN 'failed' WHEN i %% 199 < 13 THEN 'waiting' ELSE 'done' END AS state FROM n) AS jobs`,
		scaled(*fullRecords), idSuffix, time.Now().UnixMilli()-day, day, strings.Repeat("x", 187)))
}

func startInstance(b *testing.B, s *jobstore.Store) *instance.Instance {
	b.Chdir(b.TempDir())
	address, err := testenv.FreeAddress()
	check(b, err)
	b.Setenv("MAGNE_CONTROL_WEB_LISTEN", address)
	in, err := instance.Start(b.Context(), magne.Options{Store: (*store.Store)(s), Concurrency: 10, Logger: slog.New(slog.DiscardHandler)}, echoRole())
	check(b, err)
	testenv.Eventually(b, "the web UI has started", func() bool { return get(in, "static/icon.svg").Code == http.StatusOK })
	return in
}

func firstPage(in *instance.Instance) string { return get(in, "").Body.String() }

func get(in *instance.Instance, path string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	in.UI("/ui/").ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/ui/"+path, http.NoBody))
	return w
}

func awaitPage(b *testing.B, in *instance.Instance, text string) {
	testenv.Eventually(b, "the page shows "+text, func() (bool, any) {
		page := firstPage(in)
		return strings.Contains(page, text), page
	})
}

// rateWithOpenPage loads the page every 2 s, as a browser does.
func rateWithOpenPage(b *testing.B, in *instance.Instance) float64 {
	ctx, cancel := context.WithCancel(b.Context())
	var browser sync.WaitGroup
	defer browser.Wait()
	defer cancel()
	browser.Go(func() {
		for ctx.Err() == nil {
			firstPage(in)
			select {
			case <-time.After(2 * time.Second):
			case <-ctx.Done():
			}
		}
	})
	return callRate(b, in.Runtime)
}
