package pidbox

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/actors"
)

// This file revokes tasks by their stamps, which Celery has from 5.3 on.

// stampsOf are the stamps of a message or of a request, each as NAME=VALUE. A name may have a
// list of values.
func stampsOf(table any) (stamps []string) {
	byName, _ := table.(map[string]any)
	for name, value := range byName {
		values, several := value.([]any)
		if !several {
			values = []any{value}
		}
		for _, v := range values {
			text, isText := v.(string)
			if !isText { // a number is another type in a header than in JSON
				encoded, _ := json.Marshal(v)
				text = string(encoded)
			}
			stamps = append(stamps, name+"="+text)
		}
	}
	slices.Sort(stamps)
	return stamps
}

func (n panel) revokeByStamps(ctx context.Context, r *request) any {
	stamps := append(r.list("headers"), stampsOf(argument[any](r, "headers"))...) // the command line has them as we do
	n.stamps.add(time.Now(), stamps...)
	n.Log.Info("tasks were revoked", "stamps", stamps)
	if !argument[bool](r, "terminate") {
		return ok(fmt.Sprintf("headers %s flagged as revoked, but not terminated", strings.Join(stamps, ", ")))
	}
	ended := n.end(ctx, r, func(_ string, t *actors.Taken) bool {
		return slices.ContainsFunc(stampsOf(t.Message.Headers["stamps"]), func(s string) bool { return slices.Contains(stamps, s) })
	})
	if ended == nil {
		return ok(fmt.Sprintf("headers %s were not terminated", strings.Join(stamps, ", ")))
	}
	return ok(fmt.Sprintf("headers %s revoked", strings.Join(stamps, ", ")))
}
