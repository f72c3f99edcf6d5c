package pidbox

import (
	"encoding/json"
	"path"
	"regexp"
	"slices"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// request is a message to the nodes of an application, as kombu.pidbox publishes it.
type request struct {
	Method      string                     `json:"method"`
	Arguments   map[string]json.RawMessage `json:"arguments"`
	Destination []string                   `json:"destination"`
	Pattern     string                     `json:"pattern"`
	Matcher     string                     `json:"matcher"`
	Ticket      string                     `json:"ticket"`
	ReplyTo     *struct {
		Exchange   string `json:"exchange"`
		RoutingKey string `json:"routing_key"`
	} `json:"reply_to"`
}

// skew is how far the clocks of two machines may be apart. A request expires when its sender
// waits no longer, which is after a second: a revoke must not be lost to a clock that is late.
const skew = time.Minute

// hasExpired reports whether nobody waits for the answer to a request any more.
func hasExpired(d *broker.Delivery, now time.Time) bool {
	at := number(d.Headers["expires"])
	return at > 0 && float64(now.Add(-skew).Unix()) > at
}

// isFor reports whether a node is meant.
func (r *request) isFor(node string) bool {
	if len(r.Destination) > 0 {
		return slices.Contains(r.Destination, node)
	}
	if r.Pattern == "" || r.Matcher == "" {
		return true
	}
	if r.Matcher == "pcre" {
		matched, err := regexp.MatchString("^(?:"+r.Pattern+")", node)
		return err == nil && matched
	}
	matched, err := path.Match(r.Pattern, node)
	return err == nil && matched
}

// argument is one of the arguments, or the zero value where it is absent or of another type.
func argument[T any](r *request, name string) (value T) {
	if json.Unmarshal(r.Arguments[name], &value) != nil {
		return *new(T)
	}
	return value
}

// list is an argument that is one text or several.
func (r *request) list(name string) []string {
	if one := argument[string](r, name); one != "" {
		return []string{one}
	}
	return argument[[]string](r, name)
}

// number is a header that is one, of any type.
func number(header any) float64 {
	switch n := header.(type) {
	case float64:
		return n
	case float32:
		return float64(n)
	case int64:
		return float64(n)
	case int32:
		return float64(n)
	}
	return 0
}
