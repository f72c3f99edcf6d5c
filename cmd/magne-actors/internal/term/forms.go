package term

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/magne-actors/magne-actors/internal/display"
)

// formatFlag is the flag -o of the commands that show a running instance.
type formatFlag struct {
	Choice
	e *Env
}

// AddForms replaces the global -o flag of a command with one that accepts table, json, yaml and wide.
func AddForms(e *Env, cmd *cobra.Command) {
	f := &formatFlag{Choice{Words: []string{"table", "json", "yaml", "wide"}, Word: "table"}, e}
	cmd.Flags().VarP(f, "output", "o", "output format: "+f.List())
	Complete(cmd, "output", f.Words)
}

// Set implements pflag.Value. It accepts "text", the name that other commands use, as an alias for
// "table".
func (f *formatFlag) Set(word string) error {
	if word == "text" {
		word = "table"
	}
	if err := f.Choice.Set(word); err != nil {
		return err
	}
	f.e.Output.Word = word
	return nil
}

// AsYAML returns v as block-style YAML, with the same field names and order as its JSON.
func AsYAML(v any) (string, error) {
	text, err := display.EncodeJSON(v, "")
	if err != nil {
		return "", fmt.Errorf("write JSON: %w", err)
	}
	var doc yaml.Node
	if err := yaml.Unmarshal(yamlEscaped(text), &doc); err != nil { // JSON is YAML
		return "", fmt.Errorf("read JSON as YAML: %w", err)
	}
	useBlockStyle(&doc)
	var b bytes.Buffer
	enc := yaml.NewEncoder(&b)
	enc.SetIndent(2)
	if err := enc.Encode(&doc); err != nil {
		return "", fmt.Errorf("write YAML: %w", err)
	}
	return string(yamlEscaped(b.Bytes())), nil
}

// yamlEscaped is display.Escaped for YAML, which has no surrogate pairs and uses \U instead.
func yamlEscaped(text []byte) []byte {
	return display.EscapeWith(text, func(r rune) string { return fmt.Sprintf(`\U%08x`, r) })
}

// useBlockStyle removes the JSON braces and quotes from a YAML node. The encoder adds quotes where
// they are needed.
func useBlockStyle(n *yaml.Node) {
	if len(n.Content) > 0 || n.Kind == yaml.ScalarNode {
		n.Style = 0
	}
	if n.Kind == yaml.ScalarNode && strings.ContainsFunc(n.Value, display.Invisible) {
		n.Style = yaml.DoubleQuotedStyle // only this style supports escapes
	}
	for _, c := range n.Content {
		useBlockStyle(c)
	}
}
