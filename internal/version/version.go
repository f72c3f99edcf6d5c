package version

import (
	"regexp"
	"runtime/debug"
)

// Number is the version of this source tree. Between releases it is the next version with the
// suffix -dev.
const Number = "0.12.0-dev"

const module = "github.com/magne-actors/magne-actors"

// pseudo matches the version that Go makes up for a commit without a tag.
var pseudo = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})(\+dirty)?$`)

// Current returns the version of magne-actors in the running program.
func Current() string {
	info, _ := debug.ReadBuildInfo() // nil if the program has none
	return Of(info)
}

// Of returns the version of magne-actors in a program that is magne-actors or imports it. For a
// tagged commit that is the tag. Otherwise it is "v" and [Number], followed by "+" and the commit
// if Go has recorded one. info may be nil.
func Of(info *debug.BuildInfo) string {
	recorded := ""
	if info != nil {
		for _, m := range append([]*debug.Module{&info.Main}, info.Deps...) {
			if m.Path == module && m.Replace == nil {
				recorded = m.Version
			}
		}
	}
	if m := pseudo.FindStringSubmatch(recorded); m != nil {
		return "v" + Number + "+" + m[1]
	}
	if recorded == "" || recorded == "(devel)" {
		return "v" + Number
	}
	return recorded
}
