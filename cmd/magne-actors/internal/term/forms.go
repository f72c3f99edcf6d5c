package term

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"github.com/magne-actors/magne-actors/internal/display"
)

// forms is the flag -o of the commands that show a running instance.
type forms struct {
	Choice
	e *Env
}

// AddForms gives a command its own -o in the place of the general one.
func AddForms(e *Env, cmd *cobra.Command) {
	f := &forms{Choice{Words: []string{"table", "json", "yaml", "wide"}, Word: "table"}, e}
	cmd.Flags().VarP(f, "output", "o", "form of the output: "+f.List())
	Complete(cmd, "output", f.Words)
}

// Set implements pflag.Value. "text" is what the other commands call a table, and
// wide is a table with more columns where there are more.
func (f *forms) Set(word string) error {
	if word == "text" {
		word = "table"
	}
	if err := f.Choice.Set(word); err != nil {
		return err
	}
	f.e.Output.Word = word
	return nil
}

// AsYAML writes v as block-style YAML with the names and the order of its JSON.
func AsYAML(v any) (string, error) {
	text, err := display.EncodeJSON(v, "")
	if err != nil {
		return "", fmt.Errorf("write JSON: %w", err)
	}
	var doc yaml.Node
	if err := yaml.Unmarshal(yamlEscaped(text), &doc); err != nil { // JSON is YAML
		return "", fmt.Errorf("read JSON as YAML: %w", err)
	}
	plain(&doc)
	var b bytes.Buffer
	enc := yaml.NewEncoder(&b)
	enc.SetIndent(2)
	if err := enc.Encode(&doc); err != nil {
		return "", fmt.Errorf("write YAML: %w", err)
	}
	return string(yamlEscaped(b.Bytes())), nil
}

// yamlEscaped is Escaped for YAML, which has no pairs of escapes.
func yamlEscaped(text []byte) []byte {
	return display.EscapeWith(text, func(r rune) string { return fmt.Sprintf(`\U%08x`, r) })
}

// plain takes away the braces and the quotes of JSON; the encoder quotes what
// needs it.
func plain(n *yaml.Node) {
	if len(n.Content) > 0 || n.Kind == yaml.ScalarNode {
		n.Style = 0
	}
	if n.Kind == yaml.ScalarNode && strings.ContainsFunc(n.Value, display.Invisible) {
		n.Style = yaml.DoubleQuotedStyle // where there are escapes
	}
	for _, c := range n.Content {
		plain(c)
	}
}
