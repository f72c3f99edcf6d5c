package main

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"hash/fnv"
	"regexp"
	"slices"
	"strings"
)

// Calls are chosen by name, without types. A wrong guess only adds a site.
var (
	sharedCall = regexp.MustCompile(`^(R?Lock|R?Unlock|TryLock|Load|Store|Swap|CompareAndSwap|LoadOrStore|LoadAndDelete|` +
		`Wait|Done|Do|Go|Signal|Broadcast|Err|Cause|AfterFunc|[cC]lose|[cC]ancel\w*|[sS]top|` +
		`[sS]end|[tT]ell|to[A-Z]\w+r|Request\w*|Respond|Poison|Kill|Acquire|Release|done|` +
		`(Exec|Query|QueryRow)Context|BeginTx|Commit|Publish|Ack|Nack|Reject|Flush|Sync|Rename)$`)
	sharedRead = regexp.MustCompile(`^(Load|Err|Swap|CompareAndSwap)$`)
)

// siteCall is the format of a site's statement. Its arguments are the site's id and name.
const siteCall = "inject_.Site(%#x, %q);"

type insertion struct {
	at   token.Pos
	text string
}

// marker collects the insertions for one file.
type marker struct {
	file       *token.File
	insertions []insertion
}

// instrument returns the text of a Go file with its sites. It adds no line.
func instrument(name, text string) (string, error) {
	set := token.NewFileSet()
	file, err := parser.ParseFile(set, name, text, parser.SkipObjectResolution)
	if err != nil {
		return "", err
	}
	m := marker{file: set.File(file.Pos())}
	for n := range ast.Preorder(file) {
		m.node(n)
	}
	if len(m.insertions) == 0 {
		return text, nil
	}
	m.insertions = append(m.insertions, insertion{file.Name.End(), fmt.Sprintf("; import inject_ %q", injectPath)})
	slices.SortStableFunc(m.insertions, func(a, b insertion) int { return cmp.Compare(a.at, b.at) })
	var out strings.Builder
	last := 0
	for _, i := range m.insertions {
		at := m.file.Offset(i.at)
		out.WriteString(text[last:at] + i.text)
		last = at
	}
	return out.String() + text[last:], nil
}

// site inserts a site with the name FILE:LINE:KIND.
func (m *marker) site(at token.Pos, format, kind string) {
	name := fmt.Sprintf("%s:%d:%s", m.file.Name(), m.file.Line(at), kind)
	id := fnv.New64a()
	id.Write([]byte(name))
	m.insertions = append(m.insertions, insertion{at, fmt.Sprintf(format, id.Sum64(), name)})
}

func (m *marker) node(n ast.Node) {
	switch n := n.(type) {
	case *ast.BlockStmt:
		m.statements(n.List)
	case *ast.CaseClause:
		m.statements(n.Body)
	case *ast.CommClause:
		m.site(n.Colon+1, siteCall, "case")
		m.statements(n.Body)
	case *ast.FuncDecl:
		if n.Name.Name == "Receive" && n.Body != nil {
			m.site(n.Body.Lbrace+1, siteCall, "receive")
		}
	case *ast.GoStmt:
		m.goroutine(n.Call.Fun)
	case *ast.CallExpr:
		if name := callee(n); (name == "Go" || name == "AfterFunc") && len(n.Args) > 0 {
			m.goroutine(n.Args[len(n.Args)-1])
		}
	case *ast.BinaryExpr: // as in a.Load() && !b.Load()
		if sharedRead.MatchString(callee(n.X)) {
			m.site(n.X.Pos(), "inject_.After(%#x, %q, ", "read")
			m.insertions = append(m.insertions, insertion{n.X.End(), ")"})
		}
	}
}

func (m *marker) goroutine(function ast.Expr) {
	if f, ok := function.(*ast.FuncLit); ok {
		m.site(f.Body.Lbrace+1, siteCall, "start")
	}
}

func (m *marker) statements(list []ast.Stmt) {
	endsWithSite := false
	for _, s := range list {
		followsSite := endsWithSite
		endsWithSite = false
		if !observable(s) {
			continue
		}
		switch s := s.(type) {
		case *ast.CaseClause, *ast.CommClause:
			continue
		case *ast.DeferStmt:
			m.site(s.Pos(), "defer "+siteCall, "deferred")
			continue
		case *ast.ExprStmt:
			endsWithSite = callee(s.X) != "panic" // a function may end with a panic instead of a return
		case *ast.AssignStmt, *ast.SendStmt, *ast.GoStmt:
			endsWithSite = true
		case *ast.IfStmt:
			m.site(s.Body.Lbrace+1, siteCall, "then")
		}
		if !followsSite {
			m.site(s.Pos(), siteCall, "before")
		}
		if endsWithSite {
			m.site(s.End(), ";"+siteCall, "after")
		}
	}
}

// observable reports whether s itself, without its blocks, has an operation that another goroutine can observe.
func observable(s ast.Stmt) (found bool) {
	ast.Inspect(s, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BlockStmt, *ast.FuncLit:
			return false
		case *ast.SendStmt, *ast.SelectStmt, *ast.GoStmt:
			found = true
		case *ast.UnaryExpr:
			found = found || n.Op == token.ARROW
		case *ast.CallExpr:
			found = found || addsToCounter(n) || sharedCall.MatchString(callee(n))
		}
		return !found
	})
	return found
}

// addsToCounter is true for calls such as n.Add(1) and n.Add(-size), but not for now.Add(timeout).
func addsToCounter(call *ast.CallExpr) bool {
	if callee(call) != "Add" || len(call.Args) != 1 {
		return false
	}
	switch call.Args[0].(type) {
	case *ast.BasicLit, *ast.UnaryExpr:
		return true
	}
	return false
}

// callee returns the name of the function that e calls, or "" if e is not a call.
func callee(e ast.Expr) string {
	if call, ok := e.(*ast.CallExpr); ok {
		switch f := call.Fun.(type) {
		case *ast.Ident:
			return f.Name
		case *ast.SelectorExpr:
			return f.Sel.Name
		}
	}
	return ""
}
