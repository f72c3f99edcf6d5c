package config

import (
	"encoding/json"
	"strconv"
	"strings"

	"github.com/magne-actors/magne-actors/internal/units"
)

// schema is a JSON Schema; the order of the fields is that of the output.
type schema struct {
	Schema               string             `json:"$schema,omitempty"`
	ID                   string             `json:"$id,omitempty"`
	Title                string             `json:"title,omitempty"`
	Description          string             `json:"description,omitempty"`
	Type                 any                `json:"type,omitempty"`
	Default              any                `json:"default,omitempty"`
	Enum                 []string           `json:"enum,omitempty"`
	Pattern              string             `json:"pattern,omitempty"`
	Minimum              *float64           `json:"minimum,omitempty"`
	Maximum              *float64           `json:"maximum,omitempty"`
	MinProperties        int                `json:"minProperties,omitempty"`
	Required             []string           `json:"required,omitempty"`
	AnyOf                []*schema          `json:"anyOf,omitempty"`
	OneOf                []*schema          `json:"oneOf,omitempty"`
	Properties           map[string]*schema `json:"properties,omitempty"`
	PatternProperties    map[string]*schema `json:"patternProperties,omitempty"`
	Items                *schema            `json:"items,omitempty"`
	MinItems             int                `json:"minItems,omitempty"`
	AdditionalProperties *bool              `json:"additionalProperties,omitempty"`
}

// Schema returns the JSON Schema (draft 2020-12) of magne.yaml, for editors. Parse may still reject a
// file that the schema accepts, because a schema can neither compare values nor see the environment.
//
// It is for internal use, and may change in any release.
func Schema() []byte {
	s := newTree().schema()
	s.Schema = "https://json-schema.org/draft/2020-12/schema"
	s.ID = "https://github.com/magne-actors/magne-actors/magne.schema.json"
	s.Title = "magne.yaml"
	s.Description = "Configuration of magne-actors, version 1."
	s.Type = []string{"object", "null"} // an editor begins with an empty file
	s.PatternProperties = map[string]*schema{"^x-": {Description: "Ignored: a place for YAML anchors."}}
	b, err := json.MarshalIndent(s, "", "  ")
	if err != nil {
		panic("config: schema of strings and numbers: " + err.Error()) // cannot happen: no value in it fails to marshal
	}
	return append(b, '\n')
}

// schema returns the JSON Schema for the value of n.
func (n *node) schema() *schema {
	s := &schema{Description: n.doc}
	switch n.kind {
	case section:
		n.sectionSchema(s)
	case names:
		s.Type = []string{"object", "null"}
		s.PatternProperties = map[string]*schema{}
		for _, pattern := range alternatives(n.each.word) {
			s.PatternProperties[pattern] = n.each.schema()
		}
		s.AdditionalProperties = new(bool)
		if n.required {
			s.Type = "object"
			s.MinProperties = 1
		}
	default:
		n.valueSchema(s)
	}
	return s
}

// alternatives splits the pattern ^a$|^b$ into ^a$ and ^b$. Each gets its own entry in the schema, so
// that a new form of name leaves the existing entry unchanged.
func alternatives(pattern string) []string {
	return strings.Split(strings.ReplaceAll(pattern, "$|^", "$\n^"), "\n")
}

func (n *node) sectionSchema(s *schema) {
	s.Type = []string{"object", "null"} // null: all lines below it are commented out
	s.Properties = map[string]*schema{}
	s.AdditionalProperties = new(bool)
	for _, c := range n.nodes {
		if c.absent != "" {
			continue
		}
		s.Properties[c.name] = c.schema()
		if c.filledBy != nil {
			s.requireUnless(c.name, c.filledBy)
		}
		if c.required {
			s.Type = "object"
			s.Required = append(s.Required, c.name)
		}
	}
	for _, name := range n.either {
		s.Type = "object"
		s.OneOf = append(s.OneOf, &schema{Required: []string{name}})
	}
	if n.shorthand != "" { // allow the single-value form; the constraints on keys apply only to an object
		s.AnyOf = []*schema{{Type: s.Type}, n.child(n.shorthand).schema()}
		s.Type = nil
	}
}

// requireUnless makes the required keys of a section of s optional if s has one of the other keys.
func (s *schema) requireUnless(section string, others []string) {
	s.AnyOf = []*schema{{Properties: map[string]*schema{section: {Required: s.Properties[section].Required}}}}
	s.Properties[section].Required = nil
	for _, other := range others {
		s.AnyOf = append(s.AnyOf, &schema{Required: []string{other}})
	}
}

// interpolated matches ${...}, which is allowed in place of any value.
const interpolated = `\$\{.+\}`

func (n *node) valueSchema(s *schema) {
	var v schema
	switch n.kind {
	case whole:
		v.Type = "integer"
		v.Minimum = limit(n.lo)
		v.Maximum = limit(n.hi)
	case number:
		v.Type = "number"
		v.Minimum = limit(n.lo)
		v.Maximum = limit(n.hi)
	case duration:
		v.Type = "string"
		v.Pattern = units.DurationPattern
	case size:
		v.Type = []string{"integer", "string"}
		v.Pattern = `^[0-9][0-9_]* *(B|KiB|MiB|GiB|kB|MB|GB)?$`
	case list:
		// List elements are used as written, so numbers and booleans are also accepted.
		v.Type = "array"
		v.Items = &schema{Type: []string{"string", "number", "boolean"}}
		if n.required {
			v.MinItems = 1
		}
	case boolean:
		v.Type = "boolean"
	case jsonArray:
		v.Type = "array"
	case jsonObject:
		v.Type = "object"
	case argument:
		v.Type = []string{"string", "integer", "boolean"}
	case percent:
		v.Type = "string"
		v.Pattern = `^[0-9]+%$`
	case rate:
		v.Type = "string"
		v.Pattern = units.RatePattern
	default:
		v.Type = "string"
		v.Enum = n.enum
		v.Pattern = n.pattern
	}
	s.Default = n.defaultJSON()
	s.AnyOf = []*schema{&v}
	if n.words != nil {
		s.AnyOf = append(s.AnyOf, &schema{Type: "string", Enum: sortedNames(n.words)})
	}
	if n.kind != list {
		s.AnyOf = append(s.AnyOf, &schema{Type: "string", Pattern: interpolated})
	}
}

// defaultJSON returns the key's default as a JSON value, or nil.
func (n *node) defaultJSON() any {
	if n.def == "" {
		return nil
	}
	switch n.kind {
	case whole, number, boolean:
		return json.RawMessage(n.def)
	case list:
		items, _ := parseList(&n.key, scalar{text: n.def}) // a test parses every default
		return items
	default:
		return n.def
	}
}

func limit(text string) *float64 {
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return nil
	}
	return &f
}
