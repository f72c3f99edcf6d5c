package testenv_test

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func TestAWorkerWithoutAQueueDoesNotStopDeadLettering(t *testing.T) {
	testenv.Extended(t)
	for name, node := range map[string]func(testing.TB) *testenv.Node{"default": testenv.SharedNode, "3.10": testenv.Node310} {
		t.Run(name, func(t *testing.T) {
			n := node(t)
			_, url := n.VirtualHost(t)
			conn, err := amqp.Dial(url)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			ch, err := conn.Channel()
			if err != nil {
				t.Fatal(err)
			}
			declare := func(queue string, args amqp.Table) {
				if _, err := ch.QueueDeclare(queue, true, false, false, false, args); err != nil {
					t.Fatal(err)
				}
			}
			expiring := amqp.Table{
				"x-queue-type": "quorum", "x-message-ttl": 1, "x-overflow": "reject-publish",
				"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead", "x-dead-letter-strategy": "at-least-once",
			}
			declare("dead", nil)
			declare("before", expiring)

			const countWorkers = `length(supervisor:which_children(rabbit_fifo_dlx_sup))`
			workers, err := n.Eval(t.Context(), `Workers = `+countWorkers+`,
				{ok, _} = supervisor:start_child(rabbit_fifo_dlx_sup, [rabbit_misc:r(<<"/">>, queue, <<"missing">>)]), Workers`)
			if err != nil {
				t.Fatal(err)
			}
			testenv.Eventually(t, "only the new worker is gone", func() (bool, any) {
				got, err := n.Eval(t.Context(), countWorkers)
				return got == workers, err
			})

			declare("after", expiring)
			for _, queue := range []string{"before", "after"} {
				if err := ch.PublishWithContext(t.Context(), "", queue, false, false, amqp.Publishing{}); err != nil {
					t.Fatal(err)
				}
			}
			testenv.Eventually(t, "both messages are dead letters", func() (bool, any) {
				q, err := ch.QueueDeclarePassive("dead", true, false, false, false, nil)
				return q.Messages == 2, []any{q, err}
			})
		})
	}
}
