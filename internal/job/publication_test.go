package job

import (
	"strings"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

func TestAMessageForDramatiqNamesItsQueue(t *testing.T) {
	p, err := Publication(codec.Dramatiq{}, "mail", Message(&task.Job{Name: "send"}), time.Now())
	if err != nil || !strings.Contains(string(p.Body), `"queue_name":"mail"`) {
		t.Errorf("got %+v, %v, want the queue in the body", p, err)
	}
}
