package archtest

import (
	"fmt"
	"go/ast"
	"slices"
	"strings"
)

// Violation is one place where a tree breaks the rules.
type Violation struct {
	Where string // file:line, or a directory
	What  string // what is wrong and what to do
}

// String returns "where: what".
func (v Violation) String() string { return v.Where + ": " + v.What }

// Check parses the module in root and returns where it breaks the rules, in
// the order of the files. The error says that it could not be read or parsed.
func Check(root string, rules Rules) ([]Violation, error) {
	t, err := scan(root)
	if err != nil {
		return nil, err
	}
	c := &checker{tree: t, rules: rules}
	for _, f := range t.files {
		c.importRule(f)
		c.statements(f)
		c.oneActionOnEachLine(f)
		if !f.test && !ast.IsGenerated(f.ast) {
			c.fileSize(f)
		}
	}
	for _, dir := range t.dirs() {
		c.documentation(dir)
	}
	c.funcSize()
	c.coreRule()
	return c.found, nil
}

type checker struct {
	*tree
	rules Rules
	found []Violation
}

func (c *checker) report(where, format string, args ...any) {
	c.found = append(c.found, Violation{Where: where, What: fmt.Sprintf(format, args...)})
}

// startsGoroutine recognises the go statement and calls of a method Go, which
// are go statements of sync.WaitGroup and its like.
func startsGoroutine(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GoStmt:
		return true
	case *ast.CallExpr:
		sel, ok := n.Fun.(*ast.SelectorExpr)
		return ok && sel.Sel.Name == "Go" && len(n.Args) > 0
	}
	return false
}

func (c *checker) importRule(f *file) {
	for _, spec := range f.ast.Imports {
		imported, where := strings.Trim(spec.Path.Value, "`\""), c.at(f, spec.Pos())
		if own, ok := c.own(imported); ok {
			c.ownImport(f, where, own)
		} else if first, _, _ := strings.Cut(imported, "/"); strings.Contains(first, ".") {
			c.thirdPartyImport(f, where, imported)
		}
	}
}

// own returns the directory of a package of the module.
func (c *checker) own(imported string) (string, bool) {
	if imported == c.rules.Module {
		return ".", true
	}
	return strings.CutPrefix(imported, c.rules.Module+"/")
}

func (c *checker) ownImport(f *file, where, imported string) {
	if f.test || below(imported, f.dir) {
		return
	}
	if allowed, ok := c.rules.Standard[f.dir]; ok && !slices.Contains(allowed, imported) {
		c.report(where, "%s links the standard library and [%s], not %s: Project() of internal/test/archtest says so", f.dir, strings.Join(allowed, " "), imported)
	}
	for dir, allowed := range c.rules.Importers {
		if below(imported, dir) && !below(f.dir, append(allowed, dir)...) {
			c.report(where, "%s must not import %s: only [%s] may", f.dir, imported, strings.Join(allowed, " "))
		}
	}
	for seam, allowed := range c.rules.Seams {
		if below(f.dir, seam) && !below(imported, append(allowed, seam)...) {
			c.report(where, "%s must not import %s: of the module it knows [%s] only", f.dir, imported, strings.Join(allowed, " "))
		}
	}
}

func (c *checker) thirdPartyImport(f *file, where, imported string) {
	if f.test {
		return
	}
	if _, ok := c.rules.Standard[f.dir]; ok {
		c.report(where, "%s links the standard library only, not %s", f.dir, imported)
		return
	}
	i := slices.IndexFunc(c.rules.ThirdParty, func(m ThirdParty) bool { return below(imported, m.Path) })
	if i >= 0 && !below(f.dir, c.rules.ThirdParty[i].Packages...) {
		c.report(where, "%s must not import %s: only [%s] may", f.dir, c.rules.ThirdParty[i].Path, strings.Join(c.rules.ThirdParty[i].Packages, " "))
	}
	if i >= 0 && below(f.dir, c.rules.ThirdParty[i].Except...) {
		c.report(where, "%s must not import %s: Project() of internal/test/archtest says so", f.dir, c.rules.ThirdParty[i].Path)
	}
}

// statements checks what a file does rather than what it imports.
func (c *checker) statements(f *file) {
	main := f.ast.Name.Name == "main"
	bubbles := f.bubbles()
	f.uses(func(n ast.Node, imported, name string) {
		where := c.at(f, n.Pos())
		switch {
		case f.test && imported == "time" && name == "Sleep" && !within(bubbles, n):
			c.report(where, "time.Sleep in a test: wait for the event itself, or use testing/synctest")
		case f.test:
		case imported == "fmt" && strings.HasPrefix(name, "Print") && !main:
			c.report(where, "fmt.%s in a library: return the text, write to an io.Writer, or log", name)
		case imported == "sync" && (name == "Mutex" || name == "RWMutex") && below(f.dir, c.rules.NoMutex...) && !f.says("Mutex: "):
			c.report(where, "sync.%s among actors: let one actor own the state, or explain in a comment that begins with «Mutex:» why it is never held while blocking", name)
		}
	})
	if f.test {
		return
	}
	explained := f.says("Goroutines: ")
	ast.Inspect(f.ast, func(n ast.Node) bool {
		if !explained && startsGoroutine(n) {
			c.report(c.at(f, n.Pos()), "a go statement: let an actor or an existing goroutine do it, or say in a comment that begins with «Goroutines:» why those of this file end and what a panic does")
			explained = true // once for each file
		}
		if fn, ok := n.(*ast.FuncDecl); ok && fn.Recv == nil && fn.Name.Name == "init" {
			c.report(c.at(f, n.Pos()), "init(): make it a function that its user calls")
		}
		return true
	})
}

func (c *checker) fileSize(f *file) {
	if f.lines > c.rules.MaxFile {
		c.report(f.name, "%d lines, more than %d: split it by noun", f.lines, c.rules.MaxFile)
	}
}

// funcSize checks each function, and nine of ten of them against P90Func.
func (c *checker) funcSize() {
	var lines []int
	for _, f := range c.files {
		for _, fn := range c.funcs(f) {
			lines = append(lines, fn.lines)
			if fn.lines > c.rules.MaxFunc {
				c.report(c.at(f, fn.decl.Pos()), "%s has %d lines, more than %d: split it", fn.decl.Name.Name, fn.lines, c.rules.MaxFunc)
			}
		}
	}
	if p90 := percentile(lines, 90); p90 > c.rules.P90Func {
		c.report(".", "nine of ten functions have at most %d lines, should be %d: the longest ones need splitting", p90, c.rules.P90Func)
	}
}

// documentation requires a doc.go in each package, and an Example in each that users can import.
// Programs are exempt.
func (c *checker) documentation(dir string) {
	doc, example, exports := false, false, false
	for _, f := range c.in(dir) {
		if f.ast.Name.Name == "main" {
			return
		}
		doc = doc || f.name == strings.TrimPrefix(dir+"/doc.go", "./") && f.ast.Doc != nil
		for _, d := range f.ast.Decls {
			if f.test {
				example = example || strings.HasPrefix(funcName(d), "Example")
			} else {
				exports = exports || exported(d)
			}
		}
	}
	if !doc {
		c.report(dir, "no doc.go with a package comment: say what it is, how it is used, what blocks, who closes what")
	}
	if exports && !example && !slices.Contains(strings.Split(dir, "/"), "internal") && !below(dir, testModule) {
		c.report(dir, "no Example: show in example_test.go how the package is used")
	}
}

// funcName returns the name of a function that is not a method, or "".
func funcName(d ast.Decl) string {
	if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv == nil {
		return fn.Name.Name
	}
	return ""
}

// exported reports whether a declaration gives a package an exported name.
func exported(d ast.Decl) bool {
	gen, ok := d.(*ast.GenDecl)
	if !ok {
		return ast.IsExported(funcName(d))
	}
	return slices.ContainsFunc(gen.Specs, func(s ast.Spec) bool {
		switch s := s.(type) {
		case *ast.TypeSpec:
			return s.Name.IsExported()
		case *ast.ValueSpec:
			return slices.ContainsFunc(s.Names, (*ast.Ident).IsExported)
		}
		return false
	})
}

// bubbles are the calls of synctest.Test: in them time.Sleep moves the clock and
// takes no time.
func (f *file) bubbles() (calls []ast.Node) {
	ast.Inspect(f.ast, func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return true
		}
		sel, ok := call.Fun.(*ast.SelectorExpr)
		if !ok || sel.Sel.Name != "Test" {
			return true
		}
		if id, ok := sel.X.(*ast.Ident); ok && id.Obj == nil && f.imports[id.Name] == "testing/synctest" {
			calls = append(calls, call)
		}
		return true
	})
	return calls
}

func within(outer []ast.Node, n ast.Node) bool {
	return slices.ContainsFunc(outer, func(o ast.Node) bool { return o.Pos() <= n.Pos() && n.End() <= o.End() })
}
