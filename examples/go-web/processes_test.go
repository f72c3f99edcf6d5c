package main

import (
	"database/sql"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// Unlike main_test.go, this file is not for copying: it uses helpers of this repository.

func TestMain(m *testing.M) {
	if os.Getenv("GO_WEB") != "" {
		main()
		return
	}
	os.Exit(instance.Main(m))
}

func TestWebAndWorkerOnRabbitMQWithPostgreSQL(t *testing.T) {
	_, broker := testenv.SharedNode(t).VirtualHost(t)
	database := testenv.Postgres(t)
	dir := t.TempDir()
	env := instance.Environment("GO_WEB=1", "MAGNE_BROKER_URL="+broker, "MAGNE_STORE_URL="+database, "DATABASE_URL="+database,
		"ADMIN_PASSWORD=secret", "MAGNE_CONTROL_WEB_LISTEN="+instance.FreeAddress(t))
	start := func(command, address string) *instance.Process {
		cmd := instance.Prepare(dir, os.Args[0], command)
		cmd.Env = append([]string{"ADDR=" + address}, env...)
		return instance.Follow(t, cmd)
	}
	if p := start("migrate", ""); p.Wait() != 0 {
		t.Fatal(p.Stderr)
	}
	first, second := instance.FreeAddress(t), instance.FreeAddress(t)
	replicas := []*instance.Process{start("web", first), start("web", second)}
	admin := "admin:secret@" + second + "/admin/"

	shows(t, first+"/admin/jobs/", "401 ")
	shows(t, "admin:wrong@"+first+"/admin/jobs/", "401 ")
	shows(t, admin+"jobs/", "No worker consumes this queue")
	instance.Contains(t, request(t, "POST", first+"/orders?email=ada@example.com"), `200 {"id":1`)

	worker := start("worker", "")
	worker.Says("receipt sent order=1")
	shows(t, admin+"jobs/", "Both pools are healthy")

	worker.Says("control socket open")
	instance.CommandIn(t, dir, nil, nil, "pause", "report").Want(t, 0)
	id := instance.Decode[string](t, strings.TrimPrefix(request(t, "POST", admin+"reports?email=ada@example.com"), "200 "))
	shows(t, admin+"reports/"+id, `"state":"waiting"`)
	shows(t, admin+"jobs/", "One pool is paused: report")
	instance.CommandIn(t, dir, nil, nil, "resume", "report").Want(t, 0)
	shows(t, admin+"reports/"+id, `"result":1`)

	refuseSecondOrders(t, database)
	instance.Contains(t, request(t, "POST", first+"/orders?email=ada@example.com"), "503 ")
	instance.Contains(t, request(t, "POST", first+"/orders?email=nobody"), `200 {"id":3`)
	testenv.Eventually(t, "the web UI has the dead letter", func() (bool, any) {
		request(t, "POST", admin+"jobs/dead/read")
		got := request(t, "GET", admin+"jobs/dead")
		return strings.Contains(got, "mail: missing"), got
	})

	worker.Stop()
	if strings.Contains(worker.Stderr.String(), "order=2") {
		t.Error("got a receipt for the order that was rolled back")
	}
	shows(t, admin+"jobs/", "2 pools are stopped")
	shows(t, admin+"jobs/jobs", id)
	for _, p := range replicas {
		p.Stop()
		if strings.Contains(p.Stderr.String(), "ignores") {
			t.Errorf("got a warning about a variable: %s", p.Stderr)
		}
	}
}

// refuseSecondOrders makes the commit fail, after the job has been inserted.
func refuseSecondOrders(t *testing.T, url string) {
	db, err := sql.Open("pgx", url)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.ExecContext(t.Context(), "ALTER TABLE orders ADD UNIQUE (email) DEFERRABLE INITIALLY DEFERRED"); err != nil {
		t.Fatal(err)
	}
}

func shows(t *testing.T, url, want string) {
	t.Helper()
	testenv.Eventually(t, url+" has "+want, func() (bool, any) {
		got := request(t, "GET", url)
		return strings.Contains(got, want), got
	})
}

// request returns the status and the body, or the error.
func request(t *testing.T, method, url string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+url, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	r.Close = true
	response, err := (&http.Client{Timeout: testenv.Timeout}).Do(r)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%d %s", response.StatusCode, body)
}
