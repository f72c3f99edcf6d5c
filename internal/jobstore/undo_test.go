package jobstore

import (
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

func TestOnlyTheFirstJobOfARecordAllowsAnUndo(t *testing.T) {
	for name, c := range map[string]struct {
		record row
		job    Job
		want   bool
	}{
		"no record":                       {want: true},
		"a queued job":                    {record: row{claim: fromSender}, want: true},
		"a unique job":                    {job: Job{Key: "k"}, want: true},
		"a replacement":                   {record: row{revision: 5}, job: Job{origin: jobrecord.Origin{Revision: 5}}, want: true},
		"a plain job after a replacement": {record: row{revision: 5}},
		"a retry":                         {job: Job{origin: jobrecord.Origin{Retry: true}}},
		"a later step":                    {job: Job{Previous: "first"}},
		"a job that has started":          {record: row{Record: Record{Started: time.Unix(1, 0)}}},
		"a replayed cancellation":         {record: row{cancelled: 1}},
		"sent again with record_queued":   {record: row{claim: sentAgain}},
		"sent again after it has expired": {record: row{Record: Record{State: Expired}}},
	} {
		if got := c.record.allowsUndo(&c.job); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
