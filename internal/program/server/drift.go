package server

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/program/monitor"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/supervisor"
)

// driftEvery is how often the configuration file is compared with what runs. A difference must be
// seen twice, so that a deployment has time to reload after it has written the file.
const driftEvery = 5 * time.Second

// drift warns while the configuration in force differs from the instance's file: the file was
// edited or its reload was refused, or an operator has changed a pool by command. Only the
// reloader's goroutine calls check, so it never sees a reload that is half done.
type drift struct {
	reloads *reloader
	file    os.FileInfo          // when it was last read; nil: it was missing
	pools   []actors.Pool        // as the file had them when it last matched what runs
	ofFile  []supervisor.Warning // from the last reading
	seen    []supervisor.Warning // by the last check
	shown   atomic.Pointer[[]supervisor.Warning]
}

func newDrift(r *reloader, pools []actors.Pool) *drift {
	d := &drift{reloads: r, pools: pools}
	d.file, _ = os.Stat(r.file) // check treats a missing file as one that has changed
	return d
}

// warnings returns the differences. Any goroutine may call it.
func (d *drift) warnings() []supervisor.Warning {
	if all := d.shown.Load(); all != nil {
		return *all
	}
	return nil
}

// check compares the file with what runs. It parses the file only after a reload or a change.
// d may be nil.
func (d *drift) check(reloaded bool) {
	if d == nil {
		return
	}
	defer func() { // a comparison is not worth ending the instance
		if v := recover(); v != nil {
			d.reloads.log.Error("cannot compare the configuration file with what is running", "err", fmt.Errorf("panic: %v", v))
		}
	}()
	if name := d.reloads.file; name != "-" {
		file, _ := os.Stat(name) // reading it reports the error
		if reloaded || !sameVersion(d.file, file) {
			d.file = file
			d.ofFile = d.compareFile()
		}
	}
	found := slices.Concat(d.ofFile, d.overrides())
	shown := found
	if !reloaded {
		shown = monitor.Missing(found, monitor.Missing(found, d.seen))
	}
	d.seen = found
	d.shown.Store(&shown)
}

// compareFile returns a warning if a reload or a restart would change something.
func (d *drift) compareFile() []supervisor.Warning {
	r := d.reloads
	w := supervisor.Warning{Kind: warning.ConfigDiffers, Name: r.file}
	next, options, err := r.next(r.read())
	if err != nil {
		w.Cause = "The file is not valid, so the instance runs an earlier configuration, and a restart would fail: " + firstLine(err.Error())
		w.Remedy = "Run `magne-actors check` to list the errors, correct them, and run `magne-actors reload`."
		return []supervisor.Warning{w}
	}
	var changes []string
	for _, c := range r.planAll(next, options) {
		if c.Action == config.ActionKeep {
			continue
		}
		changes = append(changes, strings.TrimPrefix(c.Pool+": "+c.Text, ": "))
		delete(options, c.Pool)
		if c.Action == config.ActionManual {
			w.Remedy = "Restart the instance to apply the change; a reload cannot."
		}
	}
	d.pools = nil
	for i := range next.Pools {
		if p, kept := options[next.Pools[i].Name]; kept {
			d.pools = append(d.pools, p)
		}
	}
	if len(changes) == 0 {
		return nil
	}
	w.Cause = "The file has changes that are not in force: " + firstLine(strings.Join(changes, "; "))
	w.Remedy = cmp.Or(w.Remedy, "Run `magne-actors diff` to see the changes and `magne-actors reload` to apply them.")
	return []supervisor.Warning{w}
}

// overrides returns a warning for each pool that an operator has changed by command.
func (d *drift) overrides() (all []supervisor.Warning) {
	stats := d.reloads.statsByPool()
	for _, p := range d.pools {
		text := byOperator(p, stats)
		if text == "" {
			continue
		}
		remedy := "Write the new value into the file and run `magne-actors reload`, or undo the command. A restart returns to the file's value."
		if d.reloads.file == "-" {
			text = strings.Replace(text, "the file says", "it was started with", 1)
			remedy = "Undo the command, or change how the instance is started, for example its concurrency option. A restart returns to the earlier value."
		}
		all = append(all, supervisor.Warning{Kind: warning.PoolOverridden, Name: p.Name, Cause: "An operator has changed the pool" + text + ".", Remedy: remedy})
	}
	return all
}

// firstLine shortens a text to its first line and to a length that fits a status.
func firstLine(text string) string {
	const most = 300
	line, _, more := strings.Cut(text, "\n")
	if len(line) > most || more {
		return strings.ToValidUTF8(line[:min(len(line), most)], "") + " ..."
	}
	return line
}
