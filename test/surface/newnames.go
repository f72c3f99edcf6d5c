package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
)

var (
	// manualFile matches the pages for users, and the description of the control API.
	manualFile = regexp.MustCompile(`^(README\.md|docs/(reference/)?[^/]+\.(md|yaml)|(supervisor|broker|examples)/(.+/)?README\.md)$`)
	// exampleFile matches the example programs, and the examples in the documentation of Go packages.
	exampleFile = regexp.MustCompile(`^examples/.*\.go$|example_test\.go$`)
	// notForUsers matches the folders and pages that only contributors read.
	notForUsers = regexp.MustCompile(`(^|/)(\.[^/]+|internal|node_modules|testdata)$|^(bench|cmd|test|tools|docs/internals)$`)

	codeInMarkdown = regexp.MustCompile("(?s)```.*?```|`[^`]+`")
	word           = regexp.MustCompile(`\w+`)
	keyInTag       = regexp.MustCompile(`(?:json|mapstructure):"(\w+)`)
)

// standardMethods implement interfaces of the standard library, and need no documentation of their own.
var standardMethods = []string{"Error", "Is", "MarshalJSON", "MarshalText", "String", "UnmarshalJSON", "UnmarshalText", "Unwrap"}

// checkNewNames runs listNewNames for the source tree in treeDir and the snapshot in releaseDir.
func checkNewNames(treeDir, releaseDir string, now snapshot, out io.Writer) (bool, error) {
	released, err := read(releaseDir)
	if err != nil {
		return false, err
	}
	words, err := documentedWords(os.DirFS(treeDir))
	if err != nil {
		return false, err
	}
	return listNewNames(released, now, words, out), nil
}

// documentedWords returns the words of the examples, and of the code in the manual. The manual's prose
// is left out, because many names are also ordinary words. It adds the commented fields of public packages.
func documentedWords(tree fs.FS) (map[string]bool, error) {
	words := map[string]bool{}
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case notForUsers.MatchString(name) && entry.IsDir():
			return fs.SkipDir
		case path.Ext(name) == ".go" && !strings.HasSuffix(name, "_test.go") && !exampleFile.MatchString(name):
			return addCommentedFields(tree, name, words)
		case notForUsers.MatchString(name), !manualFile.MatchString(name) && !exampleFile.MatchString(name):
			return nil
		}
		data, err := fs.ReadFile(tree, name)
		text := string(data)
		if path.Ext(name) == ".md" {
			text = strings.Join(codeInMarkdown.FindAllString(text, -1), " ")
		}
		for _, w := range word.FindAllString(text, -1) {
			words[w] = true
		}
		return err
	})
	return words, err
}

// addCommentedFields adds Type.Field for each field with a comment in a Go file. Users of magne.yaml and of JSON
// output do not read `go doc`, so a field with such a key still belongs in the manual.
func addCommentedFields(tree fs.FS, name string, words map[string]bool) error {
	source, err := fs.ReadFile(tree, name)
	if err != nil {
		return err
	}
	file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.ParseComments)
	if err != nil {
		return err
	}
	for node := range ast.Preorder(file) {
		if spec, ok := node.(*ast.TypeSpec); ok {
			for _, field := range commentedFields(spec) {
				words[spec.Name.Name+"."+field.Name] = true
			}
		}
	}
	return nil
}

func commentedFields(spec *ast.TypeSpec) (names []*ast.Ident) {
	structure, ok := spec.Type.(*ast.StructType)
	if !ok {
		return nil
	}
	for _, field := range structure.Fields.List {
		hasKey := field.Tag != nil && keyInTag.MatchString(field.Tag.Value)
		if !hasKey && (field.Doc != nil || field.Comment != nil) {
			names = append(names, field.Names...)
		}
	}
	return names
}

// listNewNames prints the exported Go names that the release does not have, and reports whether all of
// them are documented. Every later release has to keep such a name, so adding one must be a decision.
func listNewNames(released, now snapshot, words map[string]bool, out io.Writer) (ok bool) {
	undocumented := 0
	for _, file := range slices.Sorted(maps.Keys(now)) {
		if path.Dir(file) != goDir {
			continue
		}
		facts := factsOf(file, now[file])
		documented := documentedNames(facts, words)
		for _, name := range newNames(factsOf(file, released[file]), facts) {
			remark := ""
			if !documented[name] {
				remark = " is neither in the manual nor in an example"
				undocumented++
			}
			fmt.Fprintf(out, "new in %s: %s%s\n", strings.TrimSuffix(path.Base(file), ".txt"), name, remark)
		}
	}
	if undocumented > 0 {
		fmt.Fprintf(out, "undocumented new names: %d. Document those that users need, and unexport the others or move them to an internal package\n", undocumented)
	}
	return undocumented == 0
}

// documentedNames returns the names that are among the words, or whose last part is. Users know a field
// of magne.yaml or of JSON output by its key, so that key documents both the field and its struct.
func documentedNames(facts []fact, words map[string]bool) map[string]bool {
	documented := map[string]bool{}
	for _, f := range facts {
		owner, member, _ := strings.Cut(f.name, ".")
		if key := keyInTag.FindStringSubmatch(f.typ); key != nil && words[key[1]] {
			documented[f.name] = true
			documented[owner] = true
		}
		if words[f.name] || words[member] || slices.Contains(standardMethods, member) {
			documented[f.name] = true
		}
	}
	return documented
}

// newNames returns the names that now has and old lacks, each once.
func newNames(old, now []fact) (names []string) {
	known := map[string]bool{"": true} // a package without exported names has one empty line
	for _, f := range old {
		known[f.name] = true
	}
	for _, f := range now {
		if !known[f.name] {
			known[f.name] = true
			names = append(names, f.name)
		}
	}
	return names
}
