package backup

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rabbitmq/amqp091-go"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/internal/program/admin/localdata"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// account runs a restored directory until nothing is left to do, and returns what is wrong with the jobs of h.
func account(t *testing.T, dir string, h history) (unfinished []string) {
	t.Helper()
	p := startProgram(t, dir)
	for _, j := range h.jobs {
		if j.Kind == signalled && !slices.Contains(h.signals, j.ID) {
			p.signal(t, j)
		}
	}
	dead := map[string]bool{}
	lastBusy := time.Now()
	testenv.Eventually(t, "the restored program has nothing left to do", func() (bool, any) {
		if idle, seen := p.isIdle(t); !idle {
			lastBusy = time.Now()
			return false, seen
		}
		maps.Copy(dead, p.takeDeadLetters(t))
		unfinished = notAsPlanned(h.jobs, p.records(t), dead)
		return len(unfinished) == 0 || time.Since(lastBusy) > lostAfter, unfinished
	})
	return unfinished
}

// signal lets a job finish, unless the backup has a later signal for it. The request is repeated, because the job
// store gives up after a few seconds, which many programs that start at once can exceed.
func (p *program) signal(t *testing.T, j job) {
	t.Helper()
	testenv.Eventually(t, j.ID+" is signalled", func() (bool, any) {
		_, err := magne.Signal(t.Context(), p, j.ID, signalName, j.ID)
		return err == nil || p.records(t)[j.ID].isDone(j), err
	})
}

// lostAfter is how long a program must seem idle before its unfinished jobs count as lost. One look is not enough,
// because no queue counts a message while it moves from one delay queue to the next.
const lostAfter = 5 * time.Second

func notAsPlanned(jobs []job, records map[string]record, dead map[string]bool) (faults []string) {
	for _, j := range jobs {
		if r := records[j.ID]; !isAsPlanned(j, r, dead[j.ID]) {
			faults = append(faults, fmt.Sprintf("%s (%s): %+v, dead letter: %v", j.ID, j.Kind, r, dead[j.ID]))
		}
	}
	return faults
}

type record struct{ State, Result string }

func (r record) isDone(j job) bool { return r == record{"done", strconv.Quote(j.ID)} }

func isAsPlanned(j job, r record, isDead bool) bool {
	if j.Kind == failing {
		return r.State == "failed" && isDead
	}
	return !isDead && (r.isDone(j) || j.Kind == unique && r.State == "dropped")
}

// isIdle reports whether no job is on the broker, and none in the job store is due soon. A job that moves from the
// store to the broker meanwhile changes the number of published messages.
func (p *program) isIdle(t *testing.T) (bool, any) {
	before := p.Broker().Status()
	for _, q := range before.Queues {
		if _, one := localdata.Classify(q.Name, ""); one.Queued+one.Delayed > 0 && q.Ready+q.Unacked > 0 {
			return false, q
		}
	}
	var due int
	soon := time.Now().Add(30 * time.Minute).UnixMilli()
	check(t, p.db.QueryRowContext(t.Context(), "SELECT COUNT(*) FROM magne_suspended WHERE due < ?", soon).Scan(&due))
	after := p.Broker().Status()
	return due == 0 && after.Published == before.Published && after.Delivered == before.Delivered, fmt.Sprint(due, " jobs in the store")
}

func (p *program) records(t *testing.T) map[string]record {
	t.Helper()
	rows, err := p.db.QueryContext(t.Context(), "SELECT id, state, COALESCE(result, '') FROM magne_job")
	check(t, err)
	defer rows.Close()
	all := map[string]record{}
	for rows.Next() {
		var id string
		var r record
		check(t, rows.Scan(&id, &r.State, &r.Result))
		all[id] = record{r.State, strings.TrimSpace(r.Result)}
	}
	check(t, rows.Err())
	return all
}

func (p *program) takeDeadLetters(t *testing.T) map[string]bool {
	t.Helper()
	conn, err := amqp091.DialConfig("amqp://guest:guest@localhost/", amqp091.Config{
		Dial: func(string, string) (net.Conn, error) { return p.Broker().Dial(context.Background()) },
	})
	check(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	check(t, err)
	ids := map[string]bool{}
	for {
		d, ok, err := ch.Get(instance.Dead(workQueue), true)
		check(t, err)
		if !ok {
			return ids
		}
		ids[d.MessageId] = true
	}
}
