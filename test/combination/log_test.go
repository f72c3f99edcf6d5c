package combination

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// This file has the rule that an instance logs only the errors that the scenario explains.

// loggedError is an ERROR line in the log of an instance.
type loggedError struct {
	Time    time.Time `json:"time"`
	Level   string    `json:"level"`
	Message string    `json:"msg"`
	Err     string    `json:"err"`
	Fields  struct {
		Logger string `json:"logger"` // of a line from a Python worker
	} `json:"fields"`

	line string
}

// errorsIn returns the ERROR lines of a log. It skips the notes about the configuration, which are not JSON.
func errorsIn(log string) (found []loggedError) {
	for line := range strings.Lines(log) {
		e := loggedError{line: strings.TrimSpace(line)}
		if json.Unmarshal([]byte(line), &e) == nil && strings.HasPrefix(e.Level, "ERROR") {
			found = append(found, e)
		}
	}
	return found
}

// readErrors reads the logs of all instances, including those that were stopped or killed.
func (d *driver) readErrors() {
	for _, p := range d.processes {
		d.errors = append(d.errors, errorsIn(p.Stderr.String())...)
	}
}

// Causes of errors that are not a step of the scenario.
const (
	workerDeath = "death of a worker"
	slowMachine = "slow machine"
)

// explanation allows an error once one of its causes has happened. An instance can notice a fault long after its
// end, so the permission does not expire.
type explanation struct {
	causes []string
	text   string // a regular expression for "message: err"
}

func explanations() []explanation {
	const (
		needsConnection = `^(not consuming|cannot publish a (job|retry)|cannot settle a delivery)`
		starved         = `^(starved|replacing a consumer that receives no messages)`
	)
	return []explanation{
		{[]string{cutConnection, restartBroker, killBroker}, needsConnection + `.*(connection (for publishing )?(was )?lost|session closed|unreachable|closed during the handshake)`},
		// RabbitMQ answers with many different errors while its queues stop and recover, and can forget a consumer.
		{[]string{restartBroker + onRabbitMQ, killBroker + onRabbitMQ}, needsConnection + `|^cannot declare the queues again|` + starved},
		{[]string{ackTimeout}, needsConnection + `.*delivery acknowledgement on channel \d+ timed out`},
		{[]string{outage}, `^the job store is unavailable`},
		{[]string{workerDeath}, `^child failed: .*(KILL|exit status 1 )`},
		{[]string{slowMachine}, `^the job store is unavailable.*(has not answered within|database is locked)`},
		{[]string{slowMachine}, starved + `.*has received nothing for`},
		// RabbitMQ also reports no consumers if a quorum queue is slow to answer.
		{[]string{slowMachine + onRabbitMQ}, starved + `.*knows of no consumer`},
	}
}

const onRabbitMQ = " on RabbitMQ"

// causesBefore returns what can explain an error at that time.
func (a *analysis) causesBefore(at micros) (causes []string) {
	for _, e := range a.journal {
		switch {
		case e.Time > at:
		case e.Kind == evBegin:
			causes = append(causes, e.Name)
		case e.Kind == evKillWorker, e.Result == "crash":
			causes = append(causes, workerDeath)
		}
	}
	if a.has(ackTimeout) { // on a busy machine, any job can reach the timeout
		causes = append(causes, ackTimeout)
	}
	const recent = 10 * time.Second // the time limit of a statement in the job store
	if from := at.add(-recent); a.load.elapsed(from, at) < recent/2 || a.load.frozen(from, at) {
		causes = append(causes, slowMachine)
	}
	if a.has(rabbitMQ) {
		for _, cause := range slices.Clone(causes) {
			causes = append(causes, cause+onRabbitMQ)
		}
	}
	return causes
}

func (a *analysis) explains(e loggedError) bool {
	if a.isFromFramework(e) {
		return true
	}
	if strings.Contains(e.Err, "context canceled") { // the instance has stopped its own work, which no fault explains
		return false
	}
	causes := a.causesBefore(micros(e.Time.UnixMicro()))
	return slices.ContainsFunc(explanations(), func(x explanation) bool {
		happened := slices.ContainsFunc(x.causes, func(cause string) bool { return slices.Contains(causes, cause) })
		return happened && regexp.MustCompile("(?s)"+x.text).MatchString(e.Message+": "+e.Err)
	})
}

// isFromFramework reports whether Celery or Dramatiq has logged the error. They do so for each failed attempt, and when
// they lose their own connection. The other rules check what becomes of those jobs.
func (a *analysis) isFromFramework(e loggedError) bool {
	library, _, _ := strings.Cut(e.Fields.Logger, ".")
	return a.has(celery) && slices.Contains([]string{"celery", "kombu", "amqp"}, library) ||
		a.has(dramatiq) && slices.Contains([]string{"dramatiq", "pika"}, library)
}

// checkLog: each ERROR line has a cause in the scenario.
func (a *analysis) checkLog() (found []violation) {
	for _, e := range a.errors {
		if !a.explains(e) {
			text := fmt.Sprintf("no fault explains this error; fix the program, or add the cause to explanations: %s", e.line)
			found = append(found, violation{"log", text})
		}
	}
	return found
}

// log adds a line to the log of an instance.
func (e *example) log(level, message, err, logger string) {
	e.wait(time.Millisecond)
	line := marshal(object{"time": time.UnixMicro(int64(e.clock)), "level": level, "msg": message, "err": err, "fields": object{"logger": logger}})
	e.errors = append(e.errors, errorsIn("magne.yaml:9:5: a note\n"+string(line)+"\n")...)
}

func TestLogChecker(t *testing.T) {
	const (
		unavailable = "the job store is unavailable, so its pools start no jobs"
		noConsumer  = "starved: it has subscribed, but the broker knows of no consumer"
	)
	// logs returns a scenario in which prepare runs, and an instance then logs an error.
	logs := func(message, err string, prepare ...func(*example)) func(*example) {
		return func(e *example) {
			e.succeed(e.a, e.b, e.c)
			for _, f := range prepare {
				f(e)
			}
			e.log("ERROR", message, err, "")
		}
	}
	after := func(fault string) func(*example) { return func(e *example) { e.fault(fault) } }
	rabbit := func(e *example) { e.features = []string{rabbitMQ} }
	slow := func(e *example) { e.load = loadHistory{{e.clock.add(time.Hour), 5}} }
	kill := func(e *example) { e.add(event{Kind: evKillWorker, PID: 7}) }
	fromCelery := func(features ...string) func(*example) {
		return func(e *example) {
			e.features = features
			e.log("ERROR", "Task run[a] raised unexpected", "", "celery.app.trace")
		}
	}
	checkPlanted(t, []planted{
		{"a warning", "", func(e *example) { e.log("WARN", unavailable, "", "") }},
		{"an error without a fault", "log", logs(unavailable, "disk I/O error")},
		{"an error after its fault", "", logs(unavailable, "disk I/O error", after(outage))},
		{"an error after another fault", "log", logs(unavailable, "disk I/O error", after(cutConnection))},
		{"an error before its fault", "log", func(e *example) { e.log("ERROR", unavailable, "", ""); e.fault(outage) }},
		{"a cancellation after a fault", "log", logs(unavailable, "context canceled", after(outage))},
		{"a lost connection after a cut", "", logs("not consuming", "amqp: connection lost: EOF", after(cutConnection))},
		{"that error without a cut", "log", logs("not consuming", "amqp: connection lost: EOF")},
		{"a lost publisher after a cut", "", logs("cannot publish a retry", "the connection for publishing was lost", after(cutConnection))},
		{"a refusal after a cut", "log", logs("not consuming", "404 NOT_FOUND", after(cutConnection))},
		{"a refusal after a restart of RabbitMQ", "", logs("not consuming", "404 NOT_FOUND", rabbit, after(restartBroker))},
		{"a timeout on an idle machine", "log", logs(unavailable, "the database has not answered within 10s")},
		{"a timeout on a slow machine", "", logs(unavailable, "the database has not answered within 10s", slow)},
		{"no consumer on a slow machine", "log", logs(noConsumer, "", slow)},
		{"no consumer on a slow RabbitMQ", "", logs(noConsumer, "", rabbit, slow)},
		{"a worker dies by itself", "log", logs("child failed", "SIGKILL after 2s")},
		{"a worker is killed", "", logs("child failed", "SIGKILL after 2s", kill)},
		{"an actor panics after a kill", "log", logs("child failed", "panic: nil map", kill)},
		{"Celery reports a failed attempt", "", fromCelery(celery)},
		{"such a line without Celery", "log", fromCelery()},
	})
}
