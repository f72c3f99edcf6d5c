package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// shape describes the structure of a JSON value: for each field path, the set of types seen there.
type shape map[string]map[string]bool

// intermittent lists the fields whose presence depends on timing. They are left out here; the control
// API's schemas in api.txt cover them.
var intermittent = []string{"busy_since", "cpu_percent"}

// add records the types in v under path. For a node of the supervision tree, the node's kind replaces
// the path, so its position in the tree does not matter.
func (s shape) add(path string, v any) {
	switch v := v.(type) {
	case object:
		if _, ok := v["children"]; ok {
			path = fmt.Sprint(v["kind"])
		}
		s.note(path, "object")
		for name, v := range v {
			if !slices.Contains(intermittent, name) {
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
