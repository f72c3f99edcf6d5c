package web

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/task/codec"
)

const (
	// snapshotRetention is how long a snapshot stays in memory.
	snapshotRetention = 30 * time.Minute
	// snapshotMaxAge is how old a snapshot may be before opening its view starts a new scan.
	snapshotMaxAge = 10 * time.Second
	// maxAgePerScanTime lets a slow scan get older, because each click on a group opens the view again.
	maxAgePerScanTime = 10
)

// snapshot is the common part of the result of a scan. It is immutable, so views can show it
// repeatedly without reading messages again.
type snapshot struct {
	messages.Coverage
	At       time.Time // when the scan ended; zero if there was none
	Total    int64
	Failures []string
	took     time.Duration
}

// due reports whether the browser should request a new scan when it opens the view. After a reload, it does that in
// any case.
func (g *snapshot) due(now time.Time) bool {
	return g.At.IsZero() || now.Sub(g.At) > max(snapshotMaxAge, maxAgePerScanTime*g.took)
}

// end notes that a scan has ended.
func (g *snapshot) end(began, now time.Time) {
	g.At = now
	g.took = now.Sub(began)
}

// plainBody returns the decompressed body of a message, or a placeholder if it is binary.
func plainBody(d *broker.Delivery) []byte {
	body, err := codec.Plain(job.Raw(d))
	if err != nil {
		body = d.Body
	}
	if !utf8.Valid(body) {
		return fmt.Appendf(nil, "(%d bytes of binary data)", len(d.Body))
	}
	return body
}

// indented pretty-prints a JSON body, and returns any other body unchanged.
func indented(body string) string {
	var b bytes.Buffer
	if isDeep(body) || json.Indent(&b, []byte(body), "", "  ") != nil {
		return body
	}
	return b.String()
}

// isDeep reports whether JSON is nested so deeply that its indentation would be many times its size.
func isDeep(text string) bool {
	const deepest = 20
	tokens := json.NewDecoder(strings.NewReader(text))
	tokens.UseNumber() // a number that is too large for a float would end the loop
	for depth := 0; depth <= deepest; {
		switch token, err := tokens.Token(); {
		case err != nil:
			return false
		case token == json.Delim('['), token == json.Delim('{'):
			depth++
		case token == json.Delim(']'), token == json.Delim('}'):
			depth--
		}
	}
	return true
}

// preview returns the start of a job's arguments, or of its body if it has no field args. A Celery job
// says itself how to show them, which may hide a secret.
func preview(d *broker.Delivery) string {
	if args, ok := d.Headers["argsrepr"].(string); ok {
		kwargs, _ := d.Headers["kwargsrepr"].(string)
		return clip.Text(strings.TrimSuffix(args+" "+kwargs, " {}"), 120)
	}
	body := plainBody(d)
	var known struct{ Args json.RawMessage }
	if json.Unmarshal(body, &known) == nil && bytes.HasPrefix(known.Args, []byte("[")) {
		body = known.Args[1 : len(known.Args)-1]
	}
	return clip.Text(string(body), 120)
}
