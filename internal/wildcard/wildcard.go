package wildcard

import (
	"path"
	"slices"
	"strings"
)

// Matches reports whether name matches one of the patterns. Unlike in path.Match, * also matches a slash.
func Matches(patterns []string, name string) bool {
	if len(patterns) == 0 {
		return false
	}
	flat := strings.NewReplacer("/", "\x00")
	name = flat.Replace(name)
	return slices.ContainsFunc(patterns, func(p string) bool {
		ok, _ := path.Match(flat.Replace(p), name) // an invalid pattern matches nothing
		return ok
	})
}
