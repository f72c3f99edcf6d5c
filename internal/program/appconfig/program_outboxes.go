package appconfig

import (
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/database/dburl"
	"github.com/magne-actors/magne-actors/internal/workdir"
)

// This file adds the outboxes that `run PROGRAM` would relay to those of a magne.yaml.

// outboxDatabase is the database of an outbox, under the name that a program or a file gives it.
type outboxDatabase struct {
	name string
	raw  string
	url  dburl.URL // zero if it is invalid
}

func newOutboxDatabase(name, rawURL string) outboxDatabase {
	u, _ := dburl.Parse(rawURL) // opening it reports the error
	return outboxDatabase{name: name, raw: rawURL, url: u}
}

// AllOutboxes returns the outboxes of a file, and those of its programs that it does not name. variable is the value of
// OutboxVariable, and code has the URLs that each program has reported, by their alias.
func AllOutboxes(relayed map[string]config.Outbox, variable string, code []map[string]string) map[string]config.Outbox {
	var unused []outboxDatabase
	for _, name := range slices.Sorted(maps.Keys(relayed)) {
		unused = append(unused, newOutboxDatabase(name, relayed[name].URL.Reveal()))
	}
	missing := wantedOutboxes(code, variable)
	for _, matches := range []func(outboxDatabase, outboxDatabase) bool{outboxDatabase.is, outboxDatabase.mayBe} {
		missing = slices.DeleteFunc(missing, func(d outboxDatabase) bool {
			i := slices.IndexFunc(unused, func(o outboxDatabase) bool { return matches(d, o) })
			if i >= 0 {
				unused = slices.Delete(unused, i, i+1)
			}
			return i >= 0
		})
	}
	all := map[string]config.Outbox{}
	maps.Copy(all, relayed)
	for _, d := range missing { // they may send to any queue, as the application itself can
		all[freeName(d.name, slices.Collect(maps.Keys(all)))] = config.Outbox{URL: config.Secret(d.raw), SendTo: []string{"*"}}
	}
	return all
}

// wantedOutboxes returns each database once. As under `run PROGRAM`, the variable replaces Django's default database.
func wantedOutboxes(code []map[string]string, variable string) (all []outboxDatabase) {
	if variable != "" {
		all = append(all, newOutboxDatabase("default", variable))
	}
	for _, urls := range code {
		for _, alias := range slices.Sorted(maps.Keys(urls)) {
			d := newOutboxDatabase(poolName(alias), urls[alias])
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
	if d.url.Path != "" {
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
