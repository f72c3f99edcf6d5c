package config

import (
	"fmt"
	"maps"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"

	"github.com/magne-actors/magne-actors/internal/osproc"
	"github.com/magne-actors/magne-actors/internal/statedir"
	"github.com/magne-actors/magne-actors/internal/workdir"
)

// Workers inherit these variables in addition to env_inherit. Standard libraries need them, and they
// hold no secrets. The proxy variables are missing because their URLs can contain a password.
const (
	systemVariables = "HOSTNAME LANGUAGE LC_ALL LC_CTYPE SSL_CERT_FILE SSL_CERT_DIR REQUESTS_CA_BUNDLE CURL_CA_BUNDLE NODE_EXTRA_CA_CERTS"
	userVariables   = "HOME USER LOGNAME TMPDIR XDG_CACHE_HOME" // these would be wrong for a worker that runs as another user
)

// environment returns the worker process's environment as KEY=value strings. It inherits from ours,
// the environment passed to Parse, which may differ from this program's own.
func (o *Process) environment(ours environment, state statedir.Dir) ([]string, error) {
	set := o.inherited(ours)
	if o.User == "" {
		dirs, err := state.Fallbacks(func(name string) string { return set[name] })
		if err != nil {
			return nil, fmt.Errorf("config: %w", err)
		}
		maps.Copy(set, dirs)
		if len(o.EnvInherit) > 0 && set["USER"] == "" && !hasPasswdEntry() {
			set["USER"] = strconv.Itoa(os.Getuid()) // without it, Python's getpass.getuser raises an exception
		}
	}
	if set["PWD"] != "" && ours[workdir.Variable] != "" {
		set["PWD"] = o.CWD
	}
	maps.Copy(set, o.Env)
	for name, s := range o.Secrets {
		set[name] = s.Value.Reveal()
	}
	list, err := osproc.Env{Set: set}.Build()
	if err != nil {
		return nil, fmt.Errorf("config: %w", err)
	}
	return list, nil
}

// withTracing returns o with the OTEL_* variables added to those that it inherits, if tracing is on and
// it inherits any. The variables that end in HEADERS are left out, because they hold credentials.
func (o *Process) withTracing(on bool, ours environment) *Process {
	if !on || len(o.EnvInherit) == 0 {
		return o
	}
	with := *o
	with.EnvInherit = slices.Clone(o.EnvInherit)
	for name := range ours {
		if strings.HasPrefix(name, "OTEL_") && !strings.HasSuffix(name, "_HEADERS") {
			with.EnvInherit = append(with.EnvInherit, name)
		}
	}
	return &with
}

// inherited returns the variables of ours that the worker inherits. An empty env_inherit means none.
func (o *Process) inherited(ours environment) map[string]string {
	set := map[string]string{}
	if len(o.EnvInherit) == 0 {
		return set
	}
	names := strings.Fields(systemVariables)
	if o.User == "" {
		names = append(names, strings.Fields(userVariables)...)
	} else {
		maps.Copy(set, loginVariables(o.User))
	}
	for _, name := range append(names, o.EnvInherit...) {
		if value, found := ours[name]; found {
			set[name] = value
		} else if name == everything {
			maps.Copy(set, ours)
			maps.DeleteFunc(set, func(name, _ string) bool { return onlyForTheInstance(name) })
		}
	}
	return set
}

// loginVariables returns the variables that a login sets for the user with that name or id. It returns nil for
// an unknown user, whom the start of the process reports.
func loginVariables(name string) map[string]string {
	u, err := user.Lookup(name)
	if err != nil {
		u, err = user.LookupId(name)
	}
	if err != nil {
		return nil
	}
	return map[string]string{"HOME": u.HomeDir, "USER": u.Username, "LOGNAME": u.Username}
}

// onlyForTheInstance reports whether a variable configures magne-actors itself and means nothing to a
// worker. The SDKs find the broker with the two exceptions.
func onlyForTheInstance(name string) bool {
	return strings.HasPrefix(name, "MAGNE_") && name != "MAGNE_BROKER_URL" && name != "MAGNE_BROKER_EMBEDDED_LISTEN"
}

func hasPasswdEntry() bool {
	_, err := user.LookupId(strconv.Itoa(os.Getuid()))
	return err == nil
}

// Notes returns one line for each default in the file that often surprises. Unlike a warning, a note
// does not suggest that anything is wrong.
func (f *File) Notes() (notes []string) {
	for i := range f.Pools {
		p := &f.Pools[i]
		if p.Process != nil && p.App == "" && p.Program == "" && !f.read.given(poolPath(p.Name)+".process.env_inherit") {
			notes = append(notes, fmt.Sprintf("pool %s: the environment is withheld from its workers, except for PATH, HOME and a few similar variables; "+
				`set process.env_inherit to ["*"] to pass it on`, p.Name))
		}
		if p.Mode == modeProcess && p.App == "" && p.Concurrency > 1 {
			notes = append(notes, fmt.Sprintf("pool %s: concurrency %d is an upper limit; "+
				"a process runs fewer jobs at once if its code has a lower concurrency, which is 1 by default in Python and Node.js", p.Name, p.Concurrency))
		}
	}
	return notes
}
