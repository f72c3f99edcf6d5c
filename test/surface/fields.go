package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// shape is what a JSON value consists of: the types by the path of a field.
type shape map[string]map[string]bool

// byChance are fields that the same instance has at one time and not at another. The
// control API's schemas in api.txt have them.
var byChance = []string{"busy_since", "cpu_percent"}

// add adds a value at a path. A node of the supervision tree is at its kind, wherever in
// the tree it is.
func (s shape) add(path string, v any) {
	switch v := v.(type) {
	case object:
		if _, ok := v["children"]; ok {
			path = fmt.Sprint(v["kind"])
		}
		s.note(path, "object")
		for name, v := range v {
			if !slices.Contains(byChance, name) {
				s.add(path+"."+name, v)
			}
		}
	case []any:
		s.note(path, "array")
		for _, v := range v {
			s.add(path+"[]", v)
		}
	case string:
		if _, err := time.Parse(time.RFC3339Nano, v); err == nil {
			s.note(path, "time")
			return
		}
		s.note(path, "string")
	case float64:
		s.note(path, "number")
	case bool:
		s.note(path, "boolean")
	case nil:
		s.note(path, "null")
	}
}

func (s shape) note(path, typ string) {
	if s[path] == nil {
		s[path] = map[string]bool{}
	}
	s[path][typ] = true
}

func (s shape) String() string {
	var b strings.Builder
	for _, path := range slices.Sorted(maps.Keys(s)) {
		fmt.Fprintf(&b, "%s: %s\n", path, strings.Join(slices.Sorted(maps.Keys(s[path])), "|"))
	}
	return b.String()
}
