package archtest

import (
	"go/ast"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Core is a set of files that a reader must be able to understand without knowing the features.
type Core struct {
	Dir   string
	Files []string // without ".go"; the doc.go of Dir must list each

	Features   []string // an identifier names a feature if it contains one of these words
	Boundaries []string // such identifiers through which the core is meant to call the features
	MaxLines   int      // of the lines that name a feature
}

// coreRule fails if the core names features more often than before, or if its list in doc.go is outdated.
func (c *checker) coreRule() {
	core := c.rules.Core
	doc := c.find(core.Dir + "/doc.go")
	var lines []string
	for _, name := range core.Files {
		f := c.find(core.Dir + "/" + name + ".go")
		if f == nil {
			c.report(core.Dir, "the core has no file %s.go: correct Project() of internal/test/archtest", name)
			continue
		}
		if doc == nil || !strings.Contains(doc.ast.Doc.Text(), "\t"+name+".go ") {
			c.report(f.name, "%s/doc.go does not list this file of the core", core.Dir)
		}
		lines = append(lines, c.featureLines(f)...)
	}
	if len(lines) > core.MaxLines {
		c.report(core.Dir, "%d lines of the core name a feature, more than %d: call it through one of [%s] instead. The lines: %s",
			len(lines), core.MaxLines, strings.Join(core.Boundaries, " "), strings.Join(lines, " "))
	}
}

// featureLines returns the positions of the lines of f whose code names a feature.
func (c *checker) featureLines(f *file) []string {
	core := c.rules.Core
	lines := map[string]bool{}
	exempt := map[*ast.Ident]bool{}
	for n := range ast.Preorder(f.ast) {
		switch n := n.(type) {
		case *ast.CallExpr:
			if method, ok := n.Fun.(*ast.SelectorExpr); ok && core.mayCall(method) {
				exempt[method.Sel] = true
			}
		case *ast.Ident:
			if !exempt[n] && core.namesFeature(n.Name) {
				lines[c.at(f, n.Pos())] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(lines))
}

// mayCall is true for any method of a boundary, and for the method Store of an atomic value.
func (c Core) mayCall(method *ast.SelectorExpr) bool {
	field, isField := method.X.(*ast.SelectorExpr)
	onBoundary := isField && slices.Contains(c.Boundaries, field.Sel.Name)
	return onBoundary || method.Sel.Name == "Store"
}

// word matches one word of an identifier in camel case.
var word = regexp.MustCompile(`[A-Za-z][a-z]*`)

func (c Core) namesFeature(identifier string) bool {
	isFeature := func(w string) bool { return slices.Contains(c.Features, strings.ToLower(w)) }
	return !slices.Contains(c.Boundaries, identifier) && slices.ContainsFunc(word.FindAllString(identifier, -1), isFeature)
}

func (t *tree) find(name string) *file {
	i := slices.IndexFunc(t.files, func(f *file) bool { return f.name == name })
	if i < 0 {
		return nil
	}
	return t.files[i]
}
