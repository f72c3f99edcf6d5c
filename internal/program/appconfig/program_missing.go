package appconfig

import (
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/database/dburl"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/queuemode"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/internal/workdir"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file finds the settings that `run PROGRAM` would take from a program's code, and that a magne.yaml lacks.

// largestMaxBody is the upper limit of the key max_body.
const largestMaxBody = 128 << 20

// RunningPool is a pool with the key program, and what its newest worker has reported.
type RunningPool struct {
	*config.Pool
	Code mwp.Settings
}

// MissingSettings returns a warning for each pool that lacks the priorities or the body limit of its code. One pool
// of a program that has the setting is enough, because the jobs of its other pools may not need it. If the pool of
// the program's default queue is on another instance, that one may have it, so the pools here get only notices.
func MissingSettings(pools []RunningPool) (warnings, notices []supervisor.Warning) {
	for _, p := range pools {
		priorities := min(p.Code.Priorities, math.MaxUint8)
		maxBody := min(p.Code.MaxBody, largestMaxBody)
		var causes, lines []string
		advice := "and run `magne-actors reload`."
		if !p.anyOfItsProgram(pools, func(o *config.Pool) bool { return allowsPriority(o, priorities) }) {
			causes = append(causes, fmt.Sprintf("The program's Jobs has priorities up to %d, but the pool does not, so urgent jobs may not run first.", priorities))
			lines = append(lines, fmt.Sprintf("`priorities: %d`", priorities))
			advice += fmt.Sprintf(" The existing queue %[1]s cannot get other priorities, so also give the pool and the code a new queue. "+
				"To keep the name, stop the senders and wait until no job is left, then reload and run `magne-actors queue delete %[1]s`.", p.Queue)
		}
		if !p.anyOfItsProgram(pools, func(o *config.Pool) bool { return o.MaxBody >= maxBody }) {
			causes = append(causes, fmt.Sprintf("The program's Jobs sends jobs of up to %s, but those above %s become dead letters.",
				display.BytesText(int64(maxBody)), display.BytesText(int64(p.MaxBody))))
			lines = append(lines, fmt.Sprintf("`max_body: %dB`", maxBody))
		}
		w := supervisor.Warning{
			Kind: warning.SettingMissing, Name: p.Name, Cause: strings.Join(causes, " "),
			Remedy: fmt.Sprintf("Write %s under pools.%s in the configuration file, %s", strings.Join(lines, " and "), p.Name, advice),
		}
		switch {
		case lines == nil:
		case p.anyOfItsProgram(pools, func(o *config.Pool) bool { return o.Queue == p.Code.DefaultQueue }):
			warnings = append(warnings, w)
		default:
			notices = append(notices, w)
		}
	}
	return warnings, notices
}

func (p RunningPool) anyOfItsProgram(pools []RunningPool, has func(*config.Pool) bool) bool {
	return slices.ContainsFunc(pools, func(o RunningPool) bool {
		return o.Program == p.Program && o.Process.CWD == p.Process.CWD && has(o.Pool)
	})
}

// allowsPriority assumes that a queue which the pool does not declare has the right priorities.
func allowsPriority(p *config.Pool, priority int) bool {
	q := p.BrokerQueue()
	return queuemode.AsItIs(&q) || int(q.MaxPriority()) >= priority
}

// outboxDatabase is the database of an outbox, under the name that a program or a file gives it.
type outboxDatabase struct {
	name       string
	url        dburl.URL // zero if it is invalid
	ofVariable bool      // OutboxVariable names it
}

func newOutboxDatabase(name, rawURL string) outboxDatabase {
	u, _ := dburl.Parse(rawURL) // an invalid one is never shown
	return outboxDatabase{name: name, url: u}
}

// MissingOutboxes returns a notice for each outbox of the pools' code that is not among the relayed ones. variable is
// the value of OutboxVariable. They are no warnings, because another instance may relay the outbox.
func MissingOutboxes(pools []RunningPool, variable string, relayed map[string]config.Outbox) (all []supervisor.Warning) {
	var unused []outboxDatabase
	for _, name := range slices.Sorted(maps.Keys(relayed)) {
		unused = append(unused, newOutboxDatabase(name, relayed[name].URL.Reveal()))
	}
	missing := wantedOutboxes(pools, variable)
	for _, matches := range []func(outboxDatabase, outboxDatabase) bool{outboxDatabase.is, outboxDatabase.mayBe} {
		missing = slices.DeleteFunc(missing, func(d outboxDatabase) bool {
			i := slices.IndexFunc(unused, func(o outboxDatabase) bool { return matches(d, o) })
			if i >= 0 {
				unused = slices.Delete(unused, i, i+1)
			}
			return i >= 0
		})
	}
	taken := slices.Collect(maps.Keys(relayed))
	for _, d := range missing {
		d.name = freeName(d.name, taken)
		taken = append(taken, d.name)
		all = append(all, d.notice(len(relayed) > 0 || len(missing) > 1))
	}
	return all
}

// wantedOutboxes returns each database once. As under `run PROGRAM`, the variable replaces Django's default database.
func wantedOutboxes(pools []RunningPool, variable string) (all []outboxDatabase) {
	if variable != "" {
		d := newOutboxDatabase("default", variable)
		d.ofVariable = true
		all = append(all, d)
	}
	for _, p := range pools {
		for _, alias := range slices.Sorted(maps.Keys(p.Code.Outboxes)) {
			d := newOutboxDatabase(poolName(alias), p.Code.Outboxes[alias])
			isReplaced := variable != "" && alias == "default"
			if !isReplaced && d.url != (dburl.URL{}) && !slices.ContainsFunc(all, d.is) {
				all = append(all, d)
			}
		}
	}
	return all
}

func (d outboxDatabase) is(other outboxDatabase) bool {
	return d.url == other.url || d.url.Path != "" && workdir.Same(d.url.Path, other.url.Path)
}

// mayBe allows for a relay that reaches PostgreSQL as another user, at another address or through PgBouncer, and for
// a relative path, which a configuration file may have made absolute.
func (d outboxDatabase) mayBe(other outboxDatabase) bool {
	switch {
	case d.url == dburl.URL{}: // such as file:/run/secrets/database
		return true
	case d.url.Path != "":
		return strings.HasSuffix(other.url.Path, string(filepath.Separator)+filepath.Clean(d.url.Path))
	}
	return other.url.Path == "" && (d.name == other.name || d.url.Database == other.url.Database)
}

func freeName(wish string, taken []string) string {
	name := wish
	for i := 2; slices.Contains(taken, name); i++ {
		name = wish + strconv.Itoa(i)
	}
	return name
}

// notice says what to add. With several outboxes, the key outboxes must still appear only once.
func (d outboxDatabase) notice(isOneOfSeveral bool) supervisor.Warning {
	cause := fmt.Sprintf("The program has an outbox in %s, which this instance does not relay.", d.url)
	url := literal(d.url.String())
	if d.ofVariable {
		cause = OutboxVariable + " is set, but it has no effect with a configuration file, so this instance does not relay that outbox."
		url = "${" + OutboxVariable + "}"
	}
	entry := fmt.Sprintf(`%s: {url: %q, send_to: ["*"]}`, d.name, url)
	remedy := fmt.Sprintf("Add `outboxes: {%s}` to", entry)
	if isOneOfSeveral {
		remedy = fmt.Sprintf("Add `%s` under the key outboxes in", entry)
	}
	remedy += " the configuration file, and run `magne-actors reload`."
	if !d.ofVariable && d.url.Path == "" {
		remedy += " Complete the URL if it needs a password or options."
	}
	return supervisor.Warning{
		Kind: warning.OutboxMissing, Name: d.name, Remedy: remedy,
		Cause: cause + " Its jobs stay in the table unless another instance relays it.",
	}
}
