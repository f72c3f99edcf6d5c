package appconfig

import (
	"fmt"
	"slices"
	"strings"
)

// Handling says what magne-actors does about an option of a framework.
type Handling string

const (
	Honoured   Handling = "honoured"   // it has the meaning that it has for the framework's own worker
	Irrelevant Handling = "irrelevant" // it is accepted, and controls something that does not exist here
	Refused    Handling = "refused"    // the worker does not start
)

// Option is a flag, an environment variable or a setting of a framework's worker.
type Option struct {
	Names    string // its names, separated by spaces. A flag's main name comes first: "--queues -Q"
	Handling Handling
	Note     string // for a refused option, what to do instead

	Switch    bool   // the flag takes no value
	Variables string // the environment variables that stand in for the flag, by precedence
	Warn      bool   // a setting that is irrelevant, but whose note is printed at the start
}

// Name returns the option's main name.
func (o Option) Name() string { return strings.Fields(o.Names)[0] }

// IsFlag reports whether the option is a command-line flag.
func (o Option) IsFlag() bool { return strings.HasPrefix(o.Names, "-") }

func (o Option) isSetting() bool { return strings.HasPrefix(o.Names, "worker_") }

// Options returns the table of a framework, "celery" or "dramatiq".
func Options(framework string) []Option {
	if framework == "dramatiq" {
		return dramatiqOptions()
	}
	return slices.Concat(celeryFlags(), celeryWorkerFlags(), celeryVariables(), celerySettings())
}

// RefusalError is something that the user has asked for and that magne-actors does not do.
type RefusalError struct {
	What string `json:"what"`
	Do   string `json:"do"`
}

func (r RefusalError) Error() string { return r.What + ": " + r.Do }

// RefusalErrors is an error that lists all refusals, so that the user can deal with them in one step.
type RefusalErrors []RefusalError

func (all RefusalErrors) Error() string {
	if len(all) == 1 {
		return all[0].Error()
	}
	lines := []string{fmt.Sprintf("%d things must change before this worker can start:", len(all))}
	for _, r := range all {
		lines = append(lines, "  * "+r.Error())
	}
	return strings.Join(lines, "\n")
}

// Refused lists the variables, settings and other parts of the application that magne-actors refuses.
func (a *App) Refused(getenv func(string) string) (all RefusalErrors) {
	options := Options(a.Framework)
	for _, o := range options {
		set := o.isSetting() && slices.Contains(a.Changed, o.Names) || !o.isSetting() && !o.IsFlag() && getenv(o.Names) != ""
		if set && o.Handling == Refused {
			all = append(all, RefusalError{o.Names + " is not supported", o.Note})
		}
	}
	for _, name := range a.Changed {
		if !slices.ContainsFunc(options, func(o Option) bool { return o.Names == name }) {
			all = append(all, RefusalError{name + " is newer than this release of magne-actors", "upgrade magne-actors, or leave the setting at its default"})
		}
	}
	return append(all, a.Refusals...)
}

// settingWarnings returns the notes of the application's settings that ask for one.
func (a *App) settingWarnings() (all []string) {
	for _, o := range Options(a.Framework) {
		if o.Warn && slices.Contains(a.Changed, o.Names) {
			all = append(all, o.Names+" has no effect: "+o.Note)
		}
	}
	return all
}
