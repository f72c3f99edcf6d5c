package jobstore

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/rabbitmq/amqp091-go"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/task"
)

func testRetryWithoutID(t *testing.T, db *sql.DB) {
	later := magne.Job[int]{Name: "later"}
	url := startBroker(t)
	m := start(t, url, db, later.Do(func(context.Context, int) error { return task.Retry(errors.New("not yet"), time.Hour) }))
	conn := must(amqp091.Dial(url))(t)
	defer conn.Close()
	for _, id := range []string{"", "a"} {
		p := amqp091.Publishing{MessageId: id, Body: []byte(`{"task":"later","args":[1]}`)}
		want(t, "error", must(conn.Channel())(t).PublishWithContext(t.Context(), "", "later", false, false, p), nil)
	}
	testenv.Eventually(t, "each retry is counted once", func() bool {
		s := stats(m)
		return s.Retried == 2 && s.Records != nil && s.Records.Retries == 1 && s.Records.OtherRetries == 1
	})
}
