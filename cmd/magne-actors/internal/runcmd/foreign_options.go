package runcmd

import (
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/program/appconfig"
)

// This file applies a framework's table of options to the flags of its command.

// addOptions defines the flags that are irrelevant or refused, and the further names of all flags. The
// command has already defined those that it honours.
func addOptions(cmd *cobra.Command, options []appconfig.Option) {
	fs := cmd.Flags()
	aliases := map[string]string{}
	for _, o := range options {
		if !o.IsFlag() {
			continue
		}
		name := o.Name()[2:]
		short := ""
		for _, other := range strings.Fields(o.Names)[1:] {
			if long, isLong := strings.CutPrefix(other, "--"); isLong {
				aliases[long] = name
			} else {
				short = other[1:]
			}
		}
		if o.Handling == appconfig.Honoured {
			continue
		}
		if o.Switch {
			fs.BoolP(name, short, false, "")
		} else {
			fs.StringP(name, short, "", "")
		}
		fs.Lookup(name).Hidden = true
		term.MayBeEmpty(cmd, name)
	}
	fs.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		if main, isAlias := aliases[name]; isAlias {
			name = main
		}
		return pflag.NormalizedName(name)
	})
}

// readOptions sets the flags that were not given from their environment variables. It returns the
// refused flags, and the variables whose values are invalid.
func readOptions(fs *pflag.FlagSet, options []appconfig.Option, getenv func(string) string) (refused appconfig.RefusalErrors) {
	for _, o := range options {
		if !o.IsFlag() {
			continue
		}
		flag := fs.Lookup(o.Name()[2:])
		source := o.Name()
		variables := strings.Fields(o.Variables)
		if at := slices.IndexFunc(variables, func(v string) bool { return getenv(v) != "" }); at >= 0 && !flag.Changed {
			source = variables[at]
			value := getenv(source)
			if o.Switch {
				value = strconv.FormatBool(!slices.Contains([]string{"0", "false", "f", "no", "n", "off"}, strings.ToLower(strings.TrimSpace(value))))
			}
			if flag.Value.Set(value) != nil { // the error would quote the value, which may be secret
				refused = append(refused, appconfig.RefusalError{What: source + " is not a valid value for " + o.Name(), Do: "correct it or unset it"})
			}
		}
		if o.Handling == appconfig.Refused && flag.Value.String() != flag.DefValue {
			refused = append(refused, appconfig.RefusalError{What: source + " is not supported", Do: o.Note})
		}
	}
	return refused
}
